#include "master/service/peer_channel.h"

#include <grpcpp/grpcpp.h>

#include <chrono>

#include "common/net/address.h"
#include "common/net/grpc_channel.h"
#include "common/net/grpc_target.h"
#include "common/net/name_cache.h"

namespace cairn::master {

Result<std::shared_ptr<grpc::Channel>> ConnectToMaster(const std::string& address,
                                                       const std::shared_ptr<net::LinkSecurity>& security,
                                                       const std::function<bool()>& give_up) {
  constexpr std::chrono::seconds kPerAddress(2);
  constexpr std::chrono::milliseconds kPoll(50);
  CAIRN_ASSIGN_OR_RETURN(const net::HostPort where, net::ParseHostPort(address));
  // Not by gRPC's own resolver, which ignores nsswitch.conf.
  CAIRN_ASSIGN_OR_RETURN(const auto resolved, net::ResolveCached(where, give_up));
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(kMaxGrpcMessageBytes);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);  // or it would inherit an earlier back-off
  const int64_t timeout_ms = std::chrono::milliseconds(kPerAddress).count();
  CAIRN_ASSIGN_OR_RETURN(const auto tls, security->ForMaster(address, timeout_ms, give_up));
  if (tls != nullptr) return net::DialGrpcOverTls(address, tls, arguments, timeout_ms, give_up);
  for (const net::SocketAddress& one : resolved) {
    auto channel =
        grpc::CreateCustomChannel(net::GrpcTarget({one}), grpc::InsecureChannelCredentials(), arguments);
    const auto deadline = std::chrono::steady_clock::now() + kPerAddress;
    while (std::chrono::steady_clock::now() < deadline && !give_up()) {
      const grpc_connectivity_state state = channel->GetState(/*try_to_connect=*/true);
      if (state == GRPC_CHANNEL_READY) return channel;
      if (state == GRPC_CHANNEL_TRANSIENT_FAILURE) break;
      channel->WaitForStateChange(state, std::chrono::system_clock::now() + kPoll);
    }
  }
  return Status(StatusCode::kUnavailable, address + " does not answer");
}

}  // namespace cairn::master
