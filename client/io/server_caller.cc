#include "client/io/server_caller.h"

#include <string>
#include <utility>

namespace cairn::client {

ServerCaller::ServerCaller(DataCounters& counters, const Clock& clock, const ServerDirectory& servers,
                           Transport& transport, Executor& executor)
    : counters_(counters), clock_(clock), servers_(servers), transport_(transport), executor_(executor) {}

void ServerCaller::Call(ServerId server, wire::MessageType type, net::SharedBytes meta, net::SharedBytes data,
                        int64_t timeout_ms, Transport::Callback done) const {
  std::string address = servers_.AddressOf(server);
  if (address.empty()) {
    executor_.Run([server, done = std::move(done)] {
      done(Status(StatusCode::kUnavailable, "the address of " + ToString(server) + " is not known"), {}, {});
    });
    return;
  }
  ++counters_.requests;
  transport_.Call({server, std::move(address)}, type, std::move(meta), std::move(data),
                  clock_.NowNanos() + timeout_ms * kNanosPerMilli, std::move(done));
}

}  // namespace cairn::client
