#include "common/discovery/master_probe.h"

#include "common/net/message_socket.h"

namespace cairn::discovery {
namespace {

constexpr int64_t kProbePollMs = 20;

}  // namespace

Result<proto::MasterProbe> ProbeMaster(const std::string& address, int64_t timeout_ms,
                                       const std::function<bool()>& give_up) {
  return ProbeMasterWith(nullptr, address, timeout_ms, give_up);
}

Result<proto::MasterProbe> ProbeMasterWith(const std::shared_ptr<const net::TlsContext>& tls,
                                           const std::string& address, int64_t timeout_ms,
                                           const std::function<bool()>& give_up) {
  const net::MessageSocket::Options options{.connect_timeout_ms = timeout_ms,
                                            .silence_ms = timeout_ms,
                                            .probe = true,
                                            .give_up = give_up,
                                            .tls = tls};
  CAIRN_ASSIGN_OR_RETURN(const auto socket, net::MessageSocket::Connect(address, options));
  for (int64_t waited_ms = kProbePollMs; !socket->AwaitInput(kProbePollMs); waited_ms += kProbePollMs) {
    if (waited_ms >= timeout_ms || (give_up && give_up()))
      return Status(StatusCode::kUnavailable, "no answer after " + std::to_string(waited_ms) + " ms");
  }
  proto::MasterProbe probe;
  if (const auto bytes = socket->Read()) {
    if (probe.ParseFromArray(bytes->data(), static_cast<int>(bytes->size()))) return probe;
    return Status(StatusCode::kMalformed, "the answer to a probe does not decode");
  }
  const Status end = socket->end();
  if (end.ok()) return Status(StatusCode::kUnavailable, "the connection was closed");
  if (end.code() != StatusCode::kMalformed) return end;
  probe.set_leads(true);  // it does not know the frame type
  return probe;
}

}  // namespace cairn::discovery
