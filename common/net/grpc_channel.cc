#include "common/net/grpc_channel.h"

#include <fcntl.h>
#include <grpcpp/create_channel_posix.h>

#include <utility>

#include "common/net/grpc_bridge.h"
#include "common/net/tls_connect.h"

namespace cairn::net {

Result<std::shared_ptr<grpc::Channel>> DialGrpcOverTls(const std::string& address,
                                                       std::shared_ptr<const TlsContext> context,
                                                       const grpc::ChannelArguments& arguments,
                                                       int64_t timeout_ms,
                                                       const std::function<bool()>& give_up) {
  struct Bridged {
    GrpcBridge bridge;
    std::shared_ptr<grpc::Channel> channel;
  };
  const TlsDial dial{.context = std::move(context), .alpn = kAlpnGrpc};
  CAIRN_ASSIGN_OR_RETURN(auto stream, DialStream(address, dial, timeout_ms, give_up));
  if (!dial.context) {
    const int fd = fcntl(stream->fd(), F_DUPFD_CLOEXEC, 0);
    if (fd < 0) return ErrnoStatus(errno, "connect to " + address);
    return grpc::CreateCustomInsecureChannelFromFd(address, fd, arguments);
  }
  const auto bridged = std::make_shared<Bridged>();
  CAIRN_ASSIGN_OR_RETURN(Socket end, bridged->bridge.Carry(std::move(stream)));
  bridged->channel = grpc::CreateCustomInsecureChannelFromFd(address, end.Release(), arguments);
  return std::shared_ptr<grpc::Channel>(bridged, bridged->channel.get());
}

}  // namespace cairn::net
