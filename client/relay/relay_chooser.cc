#include "client/relay/relay_chooser.h"

#include <algorithm>
#include <utility>

#include "common/clock.h"

namespace cairn::client {
namespace {

// A relay is slow if it took this many times as long as the fastest, plus a margin for scheduling noise.
constexpr int64_t kSlowRelayFactor = 4;
constexpr int64_t kSlowRelayMarginNanos = 20 * kNanosPerMilli;
// It is tried again after this many times what it took, so the trials cost a writer about 3 % of its time.
constexpr int64_t kRetrySlowRelayFactor = 32;
constexpr int64_t kMinSuspensionNanos = kNanosPerSecond;
constexpr int64_t kMaxSuspensionNanos = 32 * kNanosPerSecond;

}  // namespace

ServerId RelayChooser::Choose(std::span<const ServerId> members, int64_t now_ns) {
  int64_t fastest_ns = INT64_MAX;
  for (const ServerId member : members) {
    const Server& server = servers_[member];
    if (!server.silent && server.took_ns != 0) fastest_ns = std::min(fastest_ns, server.took_ns);
  }
  const auto rank = [](const Server& server) {
    return std::pair(server.relaying_bytes + server.behind_bytes, server.turn);
  };
  ServerId best;
  for (const ServerId member : members) {
    const Server& server = servers_[member];
    const bool slow = (server.took_ns - kSlowRelayMarginNanos) / kSlowRelayFactor > fastest_ns &&
                      now_ns - server.measured_ns < kRetrySlowRelayFactor * server.took_ns;
    if (server.silent || slow || now_ns < server.suspended_until_ns) continue;
    if (!best || rank(server) < rank(servers_[best])) best = member;
  }
  if (best) servers_[best].turn = ++turns_;
  return best;
}

void RelayChooser::OnRelayed(ServerId relay, int64_t took_ns, int64_t now_ns) {
  Server& server = servers_[relay];
  server.took_ns = took_ns;
  server.measured_ns = now_ns;
}

void RelayChooser::Suspend(ServerId relay, int64_t now_ns) {
  Server& server = servers_[relay];
  if (now_ns < server.suspended_until_ns) return;
  const bool recurs = now_ns - server.suspended_until_ns < kMaxSuspensionNanos;
  server.suspension_ns =
      std::clamp(recurs ? 2 * server.suspension_ns : 0, kMinSuspensionNanos, kMaxSuspensionNanos);
  server.suspended_until_ns = now_ns + server.suspension_ns;
}

}  // namespace cairn::client
