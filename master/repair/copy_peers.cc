#include "master/repair/copy_peers.h"

#include <algorithm>

#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/servers/commander.h"
#include "master/servers/hung_servers.h"
#include "master/servers/server_registry.h"

namespace cairn::master {
namespace {

constexpr uint64_t kSlowestCopyBytesPerSecond = 256u << 10;  // a target that is slower counts as hung
constexpr int64_t kSuspectSourceNanos = 60 * kNanosPerSecond;
// After the last report; writers repeat theirs every two seconds while they write.
constexpr int64_t kTooSlowNanos = 30 * kNanosPerSecond;

}  // namespace

bool CopyPeers::Hung(ServerId server) const { return IsHung(deps_.servers, deps_.commander, server); }

bool CopyPeers::NeedsHungServer(const RepairPlan& plan) const {
  const auto hung = [this](ServerId server) { return Hung(server); };
  const auto responsive =
      plan.sources.size() - static_cast<size_t>(std::ranges::count_if(plan.sources, hung));
  if (responsive == 0) return true;
  if (plan.action == RepairAction::kCopySpare || std::ranges::none_of(plan.members, hung)) return false;
  return plan.wish || responsive + (plan.target ? 1 : 0) < plan.write_quorum;
}

void CopyPeers::OnTooSlow(ServerId server) {
  if (deps_.servers.Find(server) != nullptr) slow_until_[server] = deps_.time.now() + kTooSlowNanos;
}

bool CopyPeers::TooSlow(ServerId server) const {
  const auto found = slow_until_.find(server);
  return found != slow_until_.end() && deps_.time.now() < found->second;
}

void CopyPeers::OnTimeout(ServerId source) {
  suspect_until_ns_[source] = deps_.time.now() + kSuspectSourceNanos;
}

bool CopyPeers::Suspect(ServerId source) const {
  const auto found = suspect_until_ns_.find(source);
  return found != suspect_until_ns_.end() && deps_.time.now() < found->second;
}

// A copy may queue behind all others that go to its target.
int64_t CopyPeers::CopyTimeoutNanos(ServerId target, uint64_t bytes_per_second) {
  const uint64_t rate = bytes_per_second == 0 ? kSlowestCopyBytesPerSecond
                                              : std::min(bytes_per_second, kSlowestCopyBytesPerSecond);
  const auto transfer_ms = static_cast<int64_t>(incoming_bytes_[target] * 1000 / rate);
  return std::min(deps_.options.sync_timeout_ms, 2 * deps_.options.command_timeout_ms + transfer_ms) *
         kNanosPerMilli;
}

}  // namespace cairn::master
