// A gRPC channel to a master over TLS (grpc_bridge.h).
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "common/net/tls_context.h"
#include "common/status.h"

namespace grpc {
class Channel;
class ChannelArguments;
}  // namespace grpc

namespace cairn::net {

// Blocks until the handshake is done, and fails as DialStream does. The channel never reconnects. Its calls
// fail once the last copy of the returned pointer is gone. With a null context it is plaintext.
Result<std::shared_ptr<grpc::Channel>> DialGrpcOverTls(const std::string& address,
                                                       std::shared_ptr<const TlsContext> context,
                                                       const grpc::ChannelArguments& arguments,
                                                       int64_t timeout_ms,
                                                       const std::function<bool()>& give_up);

}  // namespace cairn::net
