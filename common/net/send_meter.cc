#include "common/net/send_meter.h"

#include <algorithm>
#include <utility>

#include "common/clock.h"

namespace cairn::net {
namespace {

constexpr int64_t kSendRateNanos = 100 * kNanosPerMilli;

}  // namespace

void SendMeter::OnQueued(uint64_t bytes, int64_t called_ns) {
  queued_bytes_ += bytes;
  unacked_.push_back({queued_bytes_, called_ns});
}

std::optional<int64_t> SendMeter::Sample(uint64_t unacked_bytes, int64_t now_ns) {
  const uint64_t open = queued_bytes_ - acked_bytes_;
  const uint64_t gained = open - std::min(open, unacked_bytes);
  acked_bytes_ += gained;
  if (acked_bytes_ < queued_at_sample_) {
    backlog_bytes_ += gained;
    backlog_ns_ += now_ns - sampled_ns_;
  }
  if (backlog_ns_ >= kSendRateNanos) {
    const auto millis = static_cast<uint64_t>(std::exchange(backlog_ns_, 0) / kNanosPerMilli);
    bytes_per_second_ = std::exchange(backlog_bytes_, 0) * 1000 / millis;
  }
  queued_at_sample_ = queued_bytes_;
  sampled_ns_ = now_ns;
  if (gained == 0) return std::nullopt;
  const int64_t called_ns = unacked_.front().called_ns;
  while (!unacked_.empty() && unacked_.front().end <= acked_bytes_) unacked_.pop_front();
  return called_ns;
}

}  // namespace cairn::net
