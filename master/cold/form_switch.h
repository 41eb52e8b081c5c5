// What cooling and warming have in common. Neither erases anything: they hand the copies that they made or
// replaced to the replica audit, which erases one only while all recorded copies are confirmed. From Begin
// until the outcome is durable, it erases nothing of the chunk.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "master/state/records.h"

namespace cairn::master {

class ChunkHistory;
class CommitPipeline;
struct CoreOptions;
class Deletes;
class ForgottenWrites;
class Reconfigurations;
class ReplicaAudit;
class RoundClock;
class SessionRegistry;

using Converted = std::function<void(const Status&)>;

class FormSwitch {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    CommitPipeline& pipeline;
    const SessionRegistry& sessions;
    ChunkHistory& history;
    ForgottenWrites& forgotten;
    Reconfigurations& reconfigurations;
    Deletes& deletes;
    ReplicaAudit& audit;
  };
  using Copies = std::vector<std::pair<ChunkId, ServerId>>;

  explicit FormSwitch(const Deps& deps) : deps_(deps) {}

  // kConflict while something else decides about the chunk.
  Status CheckUndisputed(ChunkId chunk, const proto::ChunkRecord& record) const;
  void Begin(ChunkId chunk) { running_.insert(chunk); }
  Status Switch(const proto::ChangeFormCmd& change, const std::string& outcome);
  // With or without a switch. `done` may run at once.
  void End(ChunkId chunk, Copies made, std::function<void()> done);
  bool Running(ChunkId chunk) const { return running_.contains(chunk); }
  // Whether copies of the form `before` are still to be erased.
  bool HasLeftovers(ChunkId chunk, const proto::ChunkRecord& before) const;
  void OnAdopted(ChunkId chunk, const proto::ChunkRecord& before);

 private:
  const Deps deps_;
  std::multiset<ChunkId> running_;
};

}  // namespace cairn::master
