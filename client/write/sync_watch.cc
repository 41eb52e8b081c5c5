#include "client/write/sync_watch.h"

#include <algorithm>
#include <span>

#include "common/wire/messages.h"

namespace cairn::client {

int64_t SyncWatch::Poll(const ServerCaller& caller, int64_t now_ns) {
  const int64_t interval_ns = timeout_ms_ * kNanosPerMilli / 5;
  if (now_ns - sent_ns_ < interval_ns) return 0;
  if (probe_ != nullptr && *probe_ != Probe::kSent) {
    if (*probe_ == Probe::kAnswered) alive_ns_ = now_ns;
    probe_.reset();
  }
  if (probe_ == nullptr && now_ns - probed_ns_ >= interval_ns) {
    probed_ns_ = now_ns;
    probe_ = std::make_shared<std::atomic<Probe>>(Probe::kSent);
    caller.Call(
        server_, wire::MessageType::kQuery, net::SharedBytes::Own(wire::Encode(wire::QueryRequest{})), {},
        timeout_ms_,
        [probe = probe_](const Status& transport, std::span<const std::byte>, const net::SharedBytes&) {
          *probe = transport.ok() ? Probe::kAnswered : Probe::kFailed;
        });
  }
  // The flush may still queue behind bulk data. Its prompt arrival says nothing: the kernel of a frozen
  // server accepts it too.
  const int64_t moved_ns = caller.ProgressNanos(server_, sent_ns_);
  return moved_ns - sent_ns_ < interval_ns ? alive_ns_ : std::max(alive_ns_, moved_ns);
}

}  // namespace cairn::client
