// Where the fragments of an erasure-coded chunk are, by its record and by what servers have reported.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>

#include "master/repair/repair_planner.h"
#include "master/state/records.h"

namespace cairn::master {

class ChunkEvidence;
class CommitPipeline;
class Deletes;
class FormAdoption;
class ReplicaAudit;
class ServerRegistry;
class Spread;

class Stripes {
 public:
  struct Deps {
    CommitPipeline& pipeline;
    const ServerRegistry& servers;
    ChunkEvidence& evidence;
    const FormAdoption& forms;
    Deletes& deletes;
    ReplicaAudit& audit;
    const Spread& spread;
  };

  explicit Stripes(const Deps& deps) : deps_(deps) {}

  // For a chunkserver that decodes.
  proto::StripeLayout Locate(ChunkId chunk) const;
  // Turns the facts of a coded chunk, gathered as for replicas, into those of fragments.
  void AddFacts(const proto::ChunkRecord& record, ChunkFacts* facts) const;
  void ForgetSpares(ChunkId chunk, const proto::ChunkRecord& record) const;
  // Records that the plan's target has its fragment. `done` runs when that is durable, or at once with false.
  void Record(ChunkId chunk, Stamp stamp, const RepairPlan& plan,
              const std::function<void(bool)>& done) const;

 private:
  ServerId SpareOf(ChunkId chunk, const proto::ChunkRecord& record, int position) const;

  const Deps deps_;
};

}  // namespace cairn::master
