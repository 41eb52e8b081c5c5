// A gRPC connection from one master to another.
//
// Thread-safety: any thread.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "common/net/link_security.h"
#include "common/status.h"

namespace grpc {
class Channel;
}

namespace cairn::master {

inline constexpr int kMaxGrpcMessageBytes = 16 << 20;

// Blocks until the peer has answered the greeting, for a few seconds at most. `give_up` is polled
// meanwhile.
Result<std::shared_ptr<grpc::Channel>> ConnectToMaster(const std::string& address,
                                                       const std::shared_ptr<net::LinkSecurity>& security,
                                                       const std::function<bool()>& give_up);

}  // namespace cairn::master
