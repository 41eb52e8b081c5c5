// How many requests of which kind were answered, and how long that took. Thread-safety: core thread only;
// what it counts is read by the metrics endpoint.
#pragma once

#include <array>
#include <cstdint>
#include <unordered_map>

#include "common/clock.h"
#include "common/metrics/metrics.h"

namespace cairn::master {

class RequestMetrics {
 public:
  // registry: null when nobody asks.
  RequestMetrics(metrics::Registry* registry, const Clock* clock) : registry_(registry), clock_(clock) {}
  // When a request is taken up, and how long ago that is.
  int64_t Now() const { return clock_->NowNanos(); }
  // `op`: field number of proto::Request's oneof. What is measured includes waits for other clients and for
  // chunkservers.
  void Answered(int op, int64_t taken_up_ns, bool ok);
  void RoundEnded(int64_t began_ns);
  void OverBudget(uint64_t rounds);
  void Recalled(size_t leases);
  // Writers go on without this server, which had not confirmed what a quorum had, or refused it. 0: so that the server is in the answers.
  void LeftBehind(uint32_t server, uint64_t writers = 1);

  // Requests of clients by kind (number of the field in Request), for people.
  void CountRequest(int kind) { ++request_counts_[kind]; }
  const std::unordered_map<int, uint64_t>& request_counts() const { return request_counts_; }

 private:
  struct Kind {
    metrics::LatencyHistogram* latency = nullptr;
    metrics::Counter* refused = nullptr;
  };
  metrics::Registry* const registry_;  // may be null
  const Clock* const clock_;
  std::array<Kind, 256> kinds_{};  // by field number, looked up at the first use
  metrics::LatencyHistogram* rounds_ = nullptr;
  metrics::Counter* recalls_ = nullptr;
  std::unordered_map<int, uint64_t> request_counts_;
};

}  // namespace cairn::master
