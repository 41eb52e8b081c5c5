// Follows the requests of one connection until the peer's kernel has acknowledged them.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>

namespace cairn::net {

class SendMeter {
 public:
  // A frame of `bytes` was queued for the request made at `called_ns`.
  void OnQueued(uint64_t bytes, int64_t called_ns);
  // Of all that was queued, `unacked_bytes` are left. If any were acknowledged since the last sample, returns
  // the time of the earliest request among them.
  std::optional<int64_t> Sample(uint64_t unacked_bytes);

 private:
  struct Queued {
    uint64_t end = 0;  // position in the stream
    int64_t called_ns = 0;
  };

  std::deque<Queued> unacked_;
  uint64_t queued_bytes_ = 0;
  uint64_t acked_bytes_ = 0;
};

}  // namespace cairn::net
