#include "client/io/laggards.h"

#include "common/backoff.h"

namespace cairn::client {

void Laggards::LeftOut(ServerId server, int64_t now_ns) {
  std::lock_guard lock(mu_);
  Entry& entry = entries_[server];
  any_.store(true, std::memory_order_release);
  if (entry.pause_ns != 0 && now_ns < entry.until_ns()) return;  // other chunks that it was in: the same slowness
  const bool forgiven = entry.pause_ns == 0 || now_ns - entry.until_ns() >= kForgivenAfter * entry.pause_ns;
  entry.pause_ns = Backoff{kFirstNanos, kLongestNanos}.Next(forgiven ? 0 : entry.pause_ns);
  entry.left_out_ns = now_ns;
}

bool Laggards::Slow(ServerId server, int64_t now_ns) const {
  if (!any_.load(std::memory_order_acquire)) return false;
  std::lock_guard lock(mu_);
  const auto found = entries_.find(server);
  return found != entries_.end() && now_ns < found->second.until_ns();
}

uint64_t Laggards::ShareOf(ServerId server, uint64_t budget_bytes, int64_t now_ns) const {
  return Slow(server, now_ns) ? budget_bytes / kSlowPart : budget_bytes;
}

bool Laggards::MayReturn(ServerId server, const Writer& writer, int64_t now_ns) const {
  if (!any_.load(std::memory_order_acquire)) return true;
  std::lock_guard lock(mu_);
  const auto found = entries_.find(server);
  if (found == entries_.end()) return true;
  const Entry& entry = found->second;
  const uint64_t meanwhile = writer.bytes_per_second * static_cast<uint64_t>(kReturnNanos / kNanosPerSecond);
  return now_ns >= (meanwhile <= writer.buffer_bytes ? entry.until_ns() : entry.left_out_ns + kLongestNanos);
}

}  // namespace cairn::client
