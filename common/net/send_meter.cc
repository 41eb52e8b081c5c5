#include "common/net/send_meter.h"

#include <algorithm>

namespace cairn::net {

void SendMeter::OnQueued(uint64_t bytes, int64_t called_ns) {
  queued_bytes_ += bytes;
  unacked_.push_back({queued_bytes_, called_ns});
}

std::optional<int64_t> SendMeter::Sample(uint64_t unacked_bytes) {
  const uint64_t open = queued_bytes_ - acked_bytes_;
  const uint64_t gained = open - std::min(open, unacked_bytes);
  acked_bytes_ += gained;
  if (gained == 0) return std::nullopt;
  const int64_t called_ns = unacked_.front().called_ns;
  while (!unacked_.empty() && unacked_.front().end <= acked_bytes_) unacked_.pop_front();
  return called_ns;
}

}  // namespace cairn::net
