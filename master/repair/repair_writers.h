// The repair of chunks that a writer has open: it takes members back while the writer goes on, or has the
// writer give the chunk up.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <unordered_map>
#include <vector>

#include "master/repair/repair_steps.h"
#include "master/servers/roll_call.h"

namespace cairn::master {

class LeaseBroker;
class LeaseTable;
class MemberChooser;

class RepairWriters {
 public:
  struct Deps {
    const RoundClock& time;
    const MetaReader& meta;
    const ServerRegistry& servers;
    LeaseTable& leases;
    LeaseBroker& broker;
    MemberChooser& chooser;
    Reconfigurations& reconfigurations;
    const ReplicaAudit& audit;
  };

  RepairWriters(const Deps& deps, const ChunkAssessor& assessor, const CopyPeers& peers, RepairSteps& steps)
      : deps_(deps), assessor_(assessor), peers_(peers), steps_(steps) {}

  // These two are described in RepairManager.
  Status TakeBack(ChunkId chunk, uint32_t expected, const std::vector<ServerId>& back,
                  std::function<void(const Status&)> done);
  Status EnoughToWrite(ChunkId chunk, const proto::ChunkRecord& record, const RollCall* roll) const;

  // The open chunk needs a repair. Returns since when.
  int64_t BeginLowering(ChunkId chunk, int64_t now_ns) {
    return lower_since_.try_emplace(chunk, now_ns).first->second;
  }
  // Returns whether it had begun.
  bool EndLowering(ChunkId chunk) { return lower_since_.erase(chunk) > 0; }
  bool Lowering(ChunkId chunk) const { return lower_since_.contains(chunk); }
  // Whether the chunk can be repaired once its writer gave it up.
  bool WorthLowering(ChunkId chunk, const proto::ChunkRecord& record);
  void LowerWriter(const proto::ChunkRecord& record);

 private:
  const Deps deps_;
  const ChunkAssessor& assessor_;
  const CopyPeers& peers_;
  RepairSteps& steps_;
  // TakeBack has its own slots, so a writer that lacks a replica does not queue behind sealed chunks.
  RepairLimits writers_limits_{1, 1};
  std::unordered_map<ChunkId, int64_t> lower_since_;
};

}  // namespace cairn::master
