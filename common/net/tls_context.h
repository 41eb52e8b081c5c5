// A process's certificate and key, and the authority it trusts (docs/design/security.md). To renew a
// certificate, make a new context; connections keep the one they began with.
//
// Thread-safety: immutable.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "common/security/certificates.h"
#include "common/status.h"

namespace cairn::net {

// Application protocols (ALPN).
inline constexpr std::string_view kAlpnFrames = "cairn";
inline constexpr std::string_view kAlpnProbe = "cairn-probe";
inline constexpr std::string_view kAlpnJoin = "cairn-join";
inline constexpr std::string_view kAlpnTail = "cairn-tail";
inline constexpr std::string_view kAlpnGrpc = "h2";
inline constexpr std::string_view kAlpnHttp = "http/1.1";

// What a handshake showed of the other end.
struct TlsPeer {
  std::string alpn;
  security::Principal principal;  // anonymous unless `refusal` is ok
  // kAccessDenied, saying what to do: the certificate is absent, of another authority, or expired.
  Status refusal;
  // Only for renewal, on kAlpnJoin: a certificate of our authority, expired or not.
  security::Principal certified;
  std::string public_key;
};

class TlsContext {
 public:
  // Trusts the first certificate of `authority` (PEM) alone. kInvalidArgument if it did not sign `own`, or
  // the key does not match.
  static Result<std::shared_ptr<const TlsContext>> Create(std::string_view authority,
                                                          const security::KeyPair& own);
  // Dials kAlpnJoin without a certificate, trusting the authority that has this security::Fingerprint.
  static Result<std::shared_ptr<const TlsContext>> Pinned(std::string_view fingerprint);
  // Serves HTTPS with a certificate of any authority.
  static Result<std::shared_ptr<const TlsContext>> ForHttps(const security::KeyPair& own);
  // Whether TLS accepts the certificates that this authority would issue.
  static Status CheckIssuer(const security::KeyPair& authority);
  ~TlsContext();

  const security::Principal& principal() const { return principal_; }

 private:
  friend class TlsHandshake;
  struct Impl;

  TlsContext();

  const std::unique_ptr<Impl> impl_;
  security::Principal principal_;
};

}  // namespace cairn::net
