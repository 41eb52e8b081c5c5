// Counts unhealthy chunks and the work of the repair loop, and estimates the speed of copying.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>

#include "common/chunk_set.h"
#include "common/ids.h"

namespace cairn::master {

enum class PolicyRule : uint8_t { kNone, kFailureDomain, kStorageClass, kWriteQuorum, kServerSet };

struct RepairCounters {
  uint64_t repaired_chunks = 0;
  uint64_t repaired_bytes = 0;
  uint64_t repaired_bytes_differing = 0;
  uint64_t below_quorum = 0;
  uint64_t below_policy = 0;
  // Of those below policy: nothing can be done for them before servers come back or are added.
  uint64_t stuck = 0;
  uint64_t awaiting = 0;  // of the others below their policy, those that wait for a server to return
  uint64_t damaged = 0;
  // All copies there, but the policy or a drain wants them elsewhere, fewer, or with another W.
  uint64_t misplaced = 0;
  uint64_t against_policy = 0;  // of the misplaced ones: see PlacementViolation
  uint64_t against_domain = 0;  // the same by rule
  uint64_t against_class = 0;
  uint64_t against_server_set = 0;
  uint64_t against_quorum = 0;
  uint64_t moved_chunks = 0;  // since the master started, of those
  uint64_t moved_bytes = 0;
  uint64_t bytes_per_second = 0;  // copied while at least one copy ran, recently
  uint64_t running = 0;
  uint64_t queued = 0;
};

class RepairStats {
 public:
  struct Health {
    bool below_quorum = false;
    bool below_policy = false;
    bool stuck = false;
    bool awaiting = false;
    bool damaged = false;
    bool misplaced = false;
    bool weakened = false;  // below its policy, even if the servers that are down return
    bool may_be_lost = false;
    PolicyRule violated = PolicyRule::kNone;

    auto operator<=>(const Health&) const = default;
  };

  // The lowest chunk above `after` with this trait; zero: none.
  ChunkId Next(bool Health::* trait, ChunkId after) const;
  bool Has(bool Health::* trait, ChunkId chunk) const;

  // Replaces what was counted for the chunk.
  void SetHealth(ChunkId chunk, const Health& health);
  void CountRepairedChunk() { ++counters_.repaired_chunks; }
  void CountMovedChunk() { ++counters_.moved_chunks; }
  void CountTransfer(uint64_t bytes, uint64_t differing) {
    counters_.repaired_bytes += bytes;
    counters_.repaired_bytes_differing += differing;
  }
  void CountMovedBytes(uint64_t bytes) { counters_.moved_bytes += bytes; }
  // Call periodically.
  void MeasureSpeed(int64_t now_ns, bool copying);

  // Without `running` and `queued`.
  RepairCounters counters() const;

 private:
  std::map<Health, ChunkSet> unhealthy_;  // no set is empty
  RepairCounters counters_;
  // Bytes copied and time spent copying. Both are halved now and then, so the speed follows recent work.
  int64_t measured_ns_ = 0;
  uint64_t measured_bytes_ = 0;
  double busy_seconds_ = 0;
  double busy_bytes_ = 0;
};

}  // namespace cairn::master
