#include "common/net/tls_handshake.h"

#include <poll.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "common/clock.h"
#include "common/net/tls_context_impl.h"
#include "common/peer_errors.h"

namespace cairn::net {
namespace {

namespace x509 = security::x509;

// Clocks may differ by this much without an error.
constexpr int64_t kExpiryGraceSeconds = int64_t{2} * 86'400;

Result<TlsHandshake::Next> WaitUnlessLost(TlsHandshake::Next next) {
  if (errno == EAGAIN || errno == EINTR) return next;
  return Status(StatusCode::kUnavailable,
                std::string("connection lost in the TLS handshake: ") + std::strerror(errno),
                {Cause::kLostInHandshake});
}

X509* FindPinned(const SSL* ssl, const std::string& fingerprint) {
  const STACK_OF(X509)* const chain = SSL_get_peer_cert_chain(ssl);
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    if (x509::Sha256Of(sk_X509_value(chain, i)) == fingerprint) return sk_X509_value(chain, i);
  }
  return nullptr;
}

}  // namespace

TlsHandshake::TlsHandshake(std::unique_ptr<Stream> transport, const TlsDial& dial)
    : context_(dial.context), alpns_{dial.alpn}, server_role_(dial.role) {
  Open(std::move(transport));
  SSL_set_connect_state(ssl());
  SSL_clear_chain_certs(ssl());
  std::string offer(1, static_cast<char>(dial.alpn.size()));
  offer += dial.alpn;
  SSL_set_alpn_protos(ssl(), reinterpret_cast<const unsigned char*>(offer.data()),
                      static_cast<unsigned>(offer.size()));
}

TlsHandshake::TlsHandshake(std::unique_ptr<Stream> transport, const TlsAccept& accept)
    : context_(accept.context), alpns_(accept.alpns) {
  Open(std::move(transport));
  SSL_set_accept_state(ssl());
  SSL_set_app_data(ssl(), &alpns_);
  // A browser would ask its user to choose a certificate.
  if (alpns_.front() == kAlpnHttp) SSL_set_verify(ssl(), SSL_VERIFY_NONE, nullptr);
}

void TlsHandshake::Open(std::unique_ptr<Stream> transport) {
  CAIRN_CHECK(context_ != nullptr && !alpns_.empty(), "a handshake needs a context and a protocol");
  TlsStream::Ssl made(SSL_new(context_->impl_->ssl.get()));
  CAIRN_CHECK(made != nullptr, "out of memory");
  stream_ = std::make_unique<TlsStream>(std::move(transport), std::move(made));
}

Result<TlsHandshake::Next> TlsHandshake::Step() {
  // One read a step, so that no peer can keep the thread.
  for (bool received = false;; received = true) {
    if (!negotiated_ && stream_->unsent_.empty()) CAIRN_RETURN_IF_ERROR(Negotiate());
    while (!stream_->unsent_.empty()) {
      if (!stream_->SendSome()) return WaitUnlessLost(Next::kWrite);
    }
    if (negotiated_) return Next::kDone;
    if (received) return Next::kRead;
    const ssize_t bytes = stream_->Receive();
    if (bytes < 0) return WaitUnlessLost(Next::kRead);
    if (bytes == 0) {
      return Status(StatusCode::kUnavailable,
                    "the peer closed the connection in the TLS handshake; it may have no certificate yet");
    }
  }
}

Status TlsHandshake::Run(const std::function<bool(int16_t events)>& wait) {
  for (;;) {
    CAIRN_ASSIGN_OR_RETURN(const Next next, Step());
    if (next == Next::kDone) return Status::Ok();
    if (!wait(next == Next::kRead ? POLLIN : POLLOUT))
      return {StatusCode::kUnavailable, "no TLS handshake in time"};
  }
}

std::unique_ptr<TlsStream> TlsHandshake::TakeStream() {
  CAIRN_CHECK(negotiated_, "the handshake is not done");
  SSL_set_app_data(ssl(), nullptr);
  return std::move(stream_);
}

Status TlsHandshake::Negotiate() {
  const TlsStream::Negotiation outcome = stream_->Negotiate();
  stream_->CollectOutput();
  if (outcome == TlsStream::Negotiation::kNeedsInput) return Status::Ok();
  if (outcome == TlsStream::Negotiation::kFailed) {
    stream_->SendSome();  // the alert
    return x509::Failure(StatusCode::kUnavailable, "the TLS handshake failed");
  }
  TlsPeer& peer = stream_->peer_;
  const unsigned char* alpn = nullptr;
  unsigned size = 0;
  SSL_get0_alpn_selected(ssl(), &alpn, &size);
  peer.alpn = size == 0 ? alpns_.front() : std::string_view(reinterpret_cast<const char*>(alpn), size);
  if (SSL_is_server(ssl()) == 1) {
    peer.refusal = JudgeClient();
  } else {
    // Our own certificate is still unsent, so an impostor never sees it.
    CAIRN_RETURN_IF_ERROR(JudgeServer());
  }
  negotiated_ = true;
  return Status::Ok();
}

// Anonymous unless the trusted authority issued the peer's certificate, for our cluster.
security::Principal TlsHandshake::Certified() const {
  const TlsContext::Impl& trust = *context_->impl_;
  const bool pinned = !trust.pinned_fingerprint.empty();
  X509* const certificate = SSL_get0_peer_certificate(ssl());
  X509* const authority = pinned ? FindPinned(ssl(), trust.pinned_fingerprint) : trust.authority.get();
  if (certificate == nullptr || authority == nullptr || !x509::SignedBy(certificate, authority)) return {};
  security::Principal principal = x509::PrincipalOf(certificate);
  if (!pinned && principal.cluster != context_->principal().cluster) return {};
  return principal;
}

Status TlsHandshake::JudgeServer() {
  TlsPeer& peer = stream_->peer_;
  peer.principal = Certified();
  if (peer.principal.anonymous()) {
    return {StatusCode::kWrongCluster,
            "its certificate is of another cluster or authority; check the address, or `cairn join` with a "
            "new token"};
  }
  if (peer.principal.role != server_role_) {
    return {StatusCode::kAccessDenied, "it has the certificate of " + security::Describe(peer.principal) +
                                           ", not of a " + std::string(security::RoleName(server_role_))};
  }
  return Status::Ok();
}

Status TlsHandshake::JudgeClient() {
  TlsPeer& peer = stream_->peer_;
  const X509* const certificate = SSL_get0_peer_certificate(ssl());
  if (certificate == nullptr) {
    return {StatusCode::kAccessDenied,
            "no identity was shown; get a token from an administrator and run `cairn join`"};
  }
  const security::Principal principal = Certified();
  if (principal.anonymous()) {
    return {StatusCode::kAccessDenied,
            "the identity is of another cluster or authority; get a token from an administrator and run "
            "`cairn join`"};
  }
  if (peer.alpn == kAlpnJoin) {
    CAIRN_ASSIGN_OR_RETURN(peer.public_key, x509::PublicKeyPem(certificate));
    peer.certified = principal;
  }
  const int64_t overdue_seconds =
      SystemClock::Get()->WallNanos() / kNanosPerSecond - x509::UnixSeconds(X509_get0_notAfter(certificate));
  if (overdue_seconds > kExpiryGraceSeconds) {
    return {StatusCode::kAccessDenied,
            "the certificate of " + security::Describe(principal) + " expired " +
                std::to_string(overdue_seconds / 86'400) + " days ago " + kNotRenewedText +
                "; check the clocks of both machines",
            {Cause::kNotRenewed}};
  }
  peer.principal = principal;
  return Status::Ok();
}

}  // namespace cairn::net
