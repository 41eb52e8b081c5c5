#include "client/io/transport.h"

#include <deque>
#include <utility>

namespace cairn::client {
namespace {

// This thread's scopes, the innermost last.
thread_local std::deque<net::DataClient::Gather> open_gathers;

}  // namespace

void NetTransport::Call(const net::Peer& peer, wire::MessageType type, net::SharedBytes meta,
                        net::SharedBytes data, int64_t deadline_ns, Callback done) {
  client_->Call(peer, type, std::move(meta), std::move(data), deadline_ns, std::move(done));
}

void NetTransport::BeginGather(Leaving leaving) { open_gathers.emplace_back(client_, leaving); }

void NetTransport::EndGather() { open_gathers.pop_back(); }

}  // namespace cairn::client
