// The cluster's capacity and health for each hour of the last 90 days, and when it will be full. The samples
// are in the metadata, so they survive a failover. From feature level 12.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class CommitPipeline;
class RoundClock;

class CapacityHistory {
 public:
  using Samples = std::map<uint64_t, proto::CapacitySample>;  // by hour since 1970

  CapacityHistory(const RoundClock& time, CommitPipeline& pipeline) : time_(time), pipeline_(pipeline) {}

  // True once a minute. Not in a term's first, while servers and chunks are still unknown.
  bool TakeDue();
  // Writes only if a new hour has begun, or the health is worse than before in this one.
  void Record(const proto::StatusResponse& status);

  const Samples& samples();
  // As StatusResponse.full_unix_seconds.
  int64_t FullAt(uint64_t free_bytes);

 private:
  const RoundClock& time_;
  CommitPipeline& pipeline_;
  std::optional<Samples> samples_;
  std::optional<double> growth_;  // of those
  int64_t due_ns_ = 0;
};

// Bytes of chunks per second, over the 30 days up to the hour `last`. 0 without a day of samples.
double GrowthOf(const CapacityHistory::Samples& samples, uint64_t last);

}  // namespace cairn::master
