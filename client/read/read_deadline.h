// Decides when one read call gives up, and how often it retries until then.
//
// The read timeout counts time in which chunkservers were asked and made no progress. Replicas that answer
// but cannot deliver are retried for kRefusalNanos at most, so damage is an error even on a hard mount.
//
// Thread-safety: belongs to the calling thread.
#pragma once

#include <cstdint>
#include <optional>

#include "common/clock.h"
#include "common/status.h"

namespace cairn::client {

class ReadDeadline {
 public:
  static constexpr int64_t kRefusalNanos = 10 * kNanosPerSecond;

  // Whether a replica that failed with `code` is there, and says that it cannot deliver.
  static bool IsRefusal(StatusCode code);

  ReadDeadline(int64_t timeout_ms, int64_t now_ns);

  // A request made at `asked_ns` last advanced at `progress_ns`.
  void OnProgress(int64_t asked_ns, int64_t progress_ns);
  // A part of the read has arrived. In a retry that is no progress: the same part arrived before.
  void OnDelivered(int64_t now_ns) {
    if (!retried_) since_ns_ = now_ns;
  }
  // To be polled while waiting for room in the read window. Only the time since its last delivery counts.
  bool ExpiredInLine(int64_t now_ns, int64_t delivered_ns);
  // To be polled while waiting for replicas. Long gaps between polls do not count: the read waited for the
  // master, or the process was stopped.
  bool Expired(int64_t now_ns);
  // Every replica refused the present attempt, whatever its status says.
  void OnRefused() { refused_ = true; }
  bool retried() const { return retried_; }
  // An attempt failed. Returns when to make the next, or nothing to give up.
  std::optional<int64_t> NextAttempt(StatusCode code, int64_t now_ns);

 private:
  const int64_t limit_ns_;
  int64_t since_ns_;
  int64_t polled_ns_;
  int64_t attempt_ns_ = 0;  // end of the latest pause or wait in line
  int64_t line_moved_ns_ = since_ns_;
  bool retried_ = false;
  bool refused_ = false;
  std::optional<int64_t> refused_since_ns_;
};

}  // namespace cairn::client
