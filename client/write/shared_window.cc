#include "client/write/shared_window.h"

#include <algorithm>
#include <bit>
#include <cmath>

namespace cairn::client {
namespace {

// A file's buffer drains in this many horizons.
constexpr uint64_t kBufferedShares = 4;

}  // namespace

void RecentBytes::Add(uint64_t bytes, int64_t now_ns) {
  bytes_ = At(now_ns) + bytes;
  as_of_ns_ = std::max(as_of_ns_, now_ns);
}

uint64_t RecentBytes::At(int64_t now_ns) const {
  if (bytes_ == 0 || now_ns <= as_of_ns_) return bytes_;
  const double horizons = static_cast<double>(now_ns - as_of_ns_) / kHorizonNanos;
  return static_cast<uint64_t>(static_cast<double>(bytes_) * std::exp(-horizons));
}

SharedWindow::Share SharedWindow::ShareOf(const RecentBytes& own, bool sending, int64_t now_ns) const {
  const auto senders = static_cast<uint64_t>(std::max<int64_t>(1, senders_ + (sending ? 0 : 1)));
  const MutexLock lock(mu_);
  const uint64_t total = std::max(floors_.total_bytes, confirmed_.At(now_ns));
  // Stalled files must not shrink the window of a fast one. Behind a common bottleneck a round trip takes a
  // whole horizon, so half of the file's own bytes soon falls below the equal share.
  const uint64_t measured = std::max(total / senders, own.At(now_ns) / 2);
  const uint64_t least = std::min(floors_.mutation_bytes, floors_.total_bytes);
  const uint64_t most = std::max(least, most_bytes_ / senders);
  const uint64_t window = std::clamp(measured, least, most);
  // Several mutations must be under way to keep the link busy while others are stored and answered.
  const uint64_t mutation = std::min({total / 8, measured / 2, window});
  return {.window_bytes = window,
          .dirty_bytes = std::min(kBufferedShares * window, most),
          .mutation_bytes = std::max(floors_.mutation_bytes, std::bit_floor(mutation))};
}

void SharedWindow::OnConfirmed(uint64_t bytes, int64_t now_ns) {
  progress_ns_ = now_ns;
  const MutexLock lock(mu_);
  confirmed_.Add(bytes, now_ns);
}

}  // namespace cairn::client
