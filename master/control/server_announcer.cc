#include "master/control/server_announcer.h"

#include <utility>

#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/servers/server_registry.h"
#include "master/sessions/session_registry.h"
#include "master/sessions/session_sender.h"

namespace cairn::master {
namespace {

constexpr int64_t kAnnounceNanos = 200 * kNanosPerMilli;
constexpr int64_t kSlicePauseNanos = 20 * kNanosPerMilli;
constexpr size_t kEntriesPerSlice = 4'000;
constexpr size_t kEntriesPerMessage = 30;  // what sending one costs

}  // namespace

void ServerAnnouncer::Run() {
  if (deps_.time.now() < next_ns_) return;
  if (!cursor_ && std::exchange(version_, deps_.servers.version()) == deps_.servers.version()) return;
  const auto& sessions = deps_.sessions.all();
  auto next = sessions.lower_bound(cursor_);
  for (size_t work = 0; next != sessions.end() && work < kEntriesPerSlice; ++next)
    work += kEntriesPerMessage + deps_.to_sessions.TellServers(*deps_.sessions.Find(next->first));
  cursor_ = next == sessions.end() ? SessionId() : next->first;
  next_ns_ = deps_.time.now() + (cursor_ ? kSlicePauseNanos : kAnnounceNanos);
  if (cursor_) deps_.timers.At(next_ns_, [] {});
}

}  // namespace cairn::master
