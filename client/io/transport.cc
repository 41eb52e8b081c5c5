#include "client/io/transport.h"

#include <deque>
#include <utility>

#include "common/wire/capabilities.h"

namespace cairn::client {
namespace {

// This thread's scopes, the innermost last.
thread_local std::deque<net::DataClient::Gather> open_gathers;

bool IsBulk(wire::MessageType type, std::span<const std::byte> meta, const net::SharedBytes& data) {
  constexpr uint32_t kBulkReadBytes = 32U << 10;
  if (type == wire::MessageType::kPush) return !data.empty();
  if (wire::Bare(type) != wire::MessageType::kRead) return false;
  if (type != wire::MessageType::kRead) {
    if (const auto envelope = wire::UnwrapCapabilities(meta); envelope.ok()) meta = envelope->meta;
  }
  const auto read = wire::DecodeReadRequest(meta);
  return read.ok() && read->exact && read->length >= kBulkReadBytes;
}

}  // namespace

void NetTransport::Call(const net::Peer& peer, wire::MessageType type, net::SharedBytes meta,
                        net::SharedBytes data, int64_t deadline_ns, Callback done) {
  if (IsBulk(type, meta.bytes, data))
    return client_->CallBulk(peer, type, std::move(meta), std::move(data), deadline_ns, std::move(done));
  client_->Call(peer, type, std::move(meta), std::move(data), deadline_ns, std::move(done));
}

void NetTransport::BeginGather(Leaving leaving) { open_gathers.emplace_back(client_, leaving); }

void NetTransport::EndGather() { open_gathers.pop_back(); }

}  // namespace cairn::client
