// How long one request may wait for chunkservers or a recovery. If the client sets Request.wait_ms, all waits
// share that limit. Otherwise each has the master's write timeout, since such a client does not ask again.
//
// Thread-safety: core thread only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "common/clock.h"

namespace cairn::master {

class WaitLimit {
 public:
  WaitLimit(int64_t write_timeout_ms, uint32_t wait_ms)
      : shared_(wait_ms != 0),
        limit_ns_((shared_ ? std::min<int64_t>(wait_ms, write_timeout_ms) : write_timeout_ms) *
                  kNanosPerMilli) {}

  // When a wait that began at `since_ns` has to give up.
  int64_t Deadline(int64_t since_ns) {
    if (!shared_ || !first_ns_) first_ns_ = since_ns;
    return first_ns_.value_or(since_ns) + limit_ns_;
  }
  // For a wait that begins now; always positive.
  int64_t LeftNanos(int64_t now_ns) { return std::max(Deadline(now_ns) - now_ns, kNanosPerMilli); }
  // What is awaited has made progress.
  void Restart() { first_ns_.reset(); }
  int64_t limit_ns() const { return limit_ns_; }

 private:
  const bool shared_;
  const int64_t limit_ns_;
  std::optional<int64_t> first_ns_;
};

}  // namespace cairn::master
