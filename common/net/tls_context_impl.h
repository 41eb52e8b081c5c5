// The OpenSSL side of a TlsContext, for tls_context.cc and tls_handshake.cc.
//
// Thread-safety: immutable once the context is made.
#pragma once

#include <openssl/ssl.h>

#include <string>

#include "common/net/tls_context.h"
#include "common/security/x509.h"

namespace cairn::net {

struct TlsContext::Impl {
  Status Init();
  Status Present(const security::KeyPair& own) const;

  // A connection's app data points to the protocols it serves, a std::vector<std::string_view>.
  security::x509::Owned<SSL_CTX, SSL_CTX_free> ssl;
  // Whom it trusts: at most one of these is set.
  security::x509::Certificate authority;
  std::string pinned_fingerprint;
};

}  // namespace cairn::net
