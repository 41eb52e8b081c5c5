// One TLS handshake in steps, and the only place that judges a peer's certificate. It never waits and
// has no deadline: tls_connect.h adds both.
//
// Thread-safety: one thread at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "common/net/tls_connect.h"
#include "common/net/tls_stream.h"

namespace cairn::net {

class TlsHandshake {
 public:
  enum class Next : uint8_t { kRead, kWrite, kDone };

  // Preconditions: there is a context, and `transport` does not block.
  TlsHandshake(std::unique_ptr<Stream> transport, const TlsDial& dial);
  TlsHandshake(std::unique_ptr<Stream> transport, const TlsAccept& accept);
  TlsHandshake(const TlsHandshake&) = delete;
  TlsHandshake& operator=(const TlsHandshake&) = delete;

  // What to wait for before the next step.
  Result<Next> Step();
  // Steps to the end. `wait` gets POLLIN or POLLOUT, and returns false to give up.
  Status Run(const std::function<bool(int16_t events)>& wait);
  // Precondition: it is done. Until then the handshake keeps the connection open, also after a failure.
  std::unique_ptr<TlsStream> TakeStream();

 private:
  void Open(std::unique_ptr<Stream> transport);
  Status Negotiate();
  Status JudgeServer();
  Status JudgeClient();
  security::Principal Certified() const;
  SSL* ssl() const { return stream_->ssl_.get(); }

  const std::shared_ptr<const TlsContext> context_;
  std::vector<std::string_view> alpns_;
  const security::Role server_role_ = security::Role::kNone;  // of a dial
  std::unique_ptr<TlsStream> stream_;
  bool negotiated_ = false;
};

}  // namespace cairn::net
