// A certificate authority for tests, and both ends of a handshake on one thread.
#pragma once

#include <sys/socket.h>

#include <array>
#include <ctime>
#include <memory>
#include <string>

#include "common/net/tls_handshake.h"

namespace cairn::net {

struct TestAuthority {
  static constexpr Uuid kCluster{1, 2};
  static constexpr int64_t kDaySeconds = 86'400;

  // Valid for one day.
  security::KeyPair Issue(const security::Principal& principal, int64_t days_ago = 0) const {
    const std::string key = *security::NewPrivateKey();
    return {
        *security::IssueCertificate(keys, {.principal = principal,
                                           .public_key = *security::PublicKeyOf(key),
                                           .now_unix_seconds = std::time(nullptr) - days_ago * kDaySeconds,
                                           .lifetime_seconds = kDaySeconds}),
        key};
  }
  std::shared_ptr<const TlsContext> Context(security::Role role, int64_t days_ago = 0) const {
    return *TlsContext::Create(keys.certificate, Issue({kCluster, role, 17}, days_ago));
  }

  security::KeyPair keys = *security::NewAuthority("test", std::time(nullptr));
};

inline std::array<Socket, 2> SocketPair() {
  std::array<int, 2> ends{};
  CAIRN_CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) == 0,
              "socketpair");
  return {Socket(ends[0]), Socket(ends[1])};
}

struct TlsPair {
  std::unique_ptr<TlsStream> client;
  std::unique_ptr<TlsStream> server;
};

inline Result<TlsPair> ShakeHands(const TlsDial& dial, const TlsAccept& accept) {
  auto sockets = SocketPair();
  TlsHandshake client(MakeTcpStream(std::move(sockets[0])), dial);
  TlsHandshake server(MakeTcpStream(std::move(sockets[1])), accept);
  for (;;) {
    CAIRN_RETURN_IF_ERROR(client.Step().status());
    CAIRN_ASSIGN_OR_RETURN(const auto next, server.Step());
    if (next == TlsHandshake::Next::kDone) return TlsPair{client.TakeStream(), server.TakeStream()};
  }
}

}  // namespace cairn::net
