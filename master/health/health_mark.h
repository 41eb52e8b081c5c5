// Hands "every chunk meets its policy" from one leader to the next, which needs hours to find that out again
// in a large cluster.
//
// The mark is a fingerprint of the chunkservers' processes, places and disks. It is in the metadata only
// while the leader has checked every chunk and knows of no fault, and is removed in the round that brings
// one. A new leader relies on it if it meets exactly those servers, and checks everything again in the
// background.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>

namespace cairn::master {

class CommitPipeline;
class RepairManager;
class ReplicaAudit;
class RoundClock;
class ServerRegistry;
struct CoreOptions;

class HealthMark {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    CommitPipeline& pipeline;
    const ServerRegistry& servers;
    const ReplicaAudit& audit;
    RepairManager& repair;
  };

  explicit HealthMark(const Deps& deps) : deps_(deps) {}

  // The mark is trusted only if `log_is_whole`: lost changes may have removed it.
  void Start(bool log_is_whole);
  // `checked`: this leader has itself checked every chunk.
  void Tick(bool checked);
  // Before the round is committed.
  void OnRound();
  // Chunks may violate their policy without being counted.
  void Doubt() { known_ = 0; }

  // Whether the counts of unhealthy chunks can be trusted.
  bool holds() const { return known_ != 0 && known_ == present_; }

 private:
  bool Faultless();
  void Store(uint64_t mark);

  const Deps deps_;
  // Fingerprints; 0: none.
  uint64_t stored_ = 0;
  uint64_t known_ = 0;    // of the servers on which every chunk was checked
  uint64_t present_ = 0;  // at the last tick
  int64_t next_store_ns_ = 0;
};

}  // namespace cairn::master
