// Carries gRPC over our own TLS streams: gRPC gets one end of a socket pair, and a thread of the bridge
// copies between the other end and the stream (docs/decisions/tls-on-one-port.md).
//
//   server:  end = bridge.Carry(std::move(accepted), address, slot);   // to an ExternalConnectionAcceptor
//            caller = bridge.CallerOf(context->peer());
//   client:  end = bridge.Carry(*DialStream(address, {context, kAlpnGrpc}, timeout_ms));
//            grpc::CreateCustomInsecureChannelFromFd(address, end->Release(), arguments);
//
// Such a channel never reconnects. When either side ends, or the bridge is destroyed, both are closed.
//
// Thread-safety: any thread.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "common/mutex.h"
#include "common/net/event_loop.h"
#include "common/net/stream.h"
#include "common/net/tls_context.h"

namespace cairn::net {

class GrpcBridge {
 public:
  struct Caller {
    TlsPeer peer;
    std::string address;
  };

  // gRPC's end, non-blocking as `stream` must be. `slot` is dropped when the connection ends.
  Result<Socket> Carry(std::unique_ptr<Stream> stream, std::string address = {},
                       std::shared_ptr<void> slot = nullptr);
  // Empty: the call did not come over this bridge, or its connection has ended. Names are never reused.
  std::optional<Caller> CallerOf(std::string_view grpc_peer) const;

 private:
  class Pump;

  void Forget(const std::string& name);

  mutable Mutex mu_;
  std::map<std::string, Caller, std::less<>> callers_ CAIRN_GUARDED_BY(mu_);
  EventLoopThread thread_{"grpc-bridge"};
};

}  // namespace cairn::net
