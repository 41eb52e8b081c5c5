#include "common/net/tls_context.h"

#include <openssl/sha.h>

#include <span>
#include <utility>
#include <vector>

#include "common/net/tls_context_impl.h"

namespace cairn::net {
namespace {

namespace x509 = security::x509;

// OpenSSL has checked that `offered` is a list of length-prefixed names.
int ChooseAlpn(SSL* ssl, const unsigned char** chosen, unsigned char* chosen_size,
               const unsigned char* offered, unsigned offered_size, void*) {
  for (const std::string_view served :
       *static_cast<const std::vector<std::string_view>*>(SSL_get_app_data(ssl))) {
    for (unsigned at = 0; at < offered_size; at += 1u + offered[at]) {
      if (served != std::string_view(reinterpret_cast<const char*>(offered + at + 1), offered[at])) continue;
      *chosen = offered + at + 1;
      *chosen_size = offered[at];
      // Other peers have the authority's certificate, and parsing it costs more than the key exchange.
      if (served != kAlpnJoin && served != kAlpnHttp) SSL_clear_chain_certs(ssl);
      return SSL_TLSEXT_ERR_OK;
    }
  }
  return SSL_TLSEXT_ERR_ALERT_FATAL;
}

Status AddToChain(SSL_CTX* ssl, std::span<const x509::Certificate> certificates) {
  for (const x509::Certificate& certificate : certificates) {
    if (SSL_CTX_add1_chain_cert(ssl, certificate.get()) != 1) {
      return x509::Failure(StatusCode::kInvalidArgument, "cannot use the chain of certificates");
    }
  }
  return Status::Ok();
}

}  // namespace

Status TlsContext::Impl::Init() {
  x509::InitLibrary();
  ssl.reset(SSL_CTX_new(TLS_method()));
  if (!ssl || SSL_CTX_set_min_proto_version(ssl.get(), TLS1_3_VERSION) != 1 ||
      SSL_CTX_set_ciphersuites(ssl.get(), "TLS_AES_128_GCM_SHA256") != 1) {
    return x509::Failure(StatusCode::kIoError, "cannot set up TLS 1.3");
  }
  // No resumption: every connection shows a certificate.
  SSL_CTX_set_session_cache_mode(ssl.get(), SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(ssl.get(), 0);
  SSL_CTX_set_options(ssl.get(), SSL_OP_NO_TICKET);
  SSL_CTX_set_mode(ssl.get(), SSL_MODE_NO_AUTO_CHAIN);
  // OpenSSL checks that the peer holds its certificate's key; TlsHandshake judges the certificate.
  SSL_CTX_set_verify(ssl.get(), SSL_VERIFY_PEER, nullptr);
  SSL_CTX_set_cert_verify_callback(ssl.get(), [](X509_STORE_CTX*, void*) { return 1; }, nullptr);
  SSL_CTX_set_alpn_select_cb(ssl.get(), ChooseAlpn, nullptr);
  return Status::Ok();
}

Status TlsContext::Impl::Present(const security::KeyPair& own) const {
  CAIRN_ASSIGN_OR_RETURN(const auto chain, x509::ParseChain(own.certificate));
  CAIRN_ASSIGN_OR_RETURN(const x509::Key key, x509::ParsePrivateKey(own.key));
  if (SSL_CTX_use_cert_and_key(ssl.get(), chain.front().get(), key.get(), nullptr, 1) != 1) {
    return x509::Failure(StatusCode::kInvalidArgument, "cannot use the certificate with this key");
  }
  return AddToChain(ssl.get(), std::span(chain).subspan(1));
}

TlsContext::TlsContext() : impl_(std::make_unique<Impl>()) {}
TlsContext::~TlsContext() = default;

Result<std::shared_ptr<const TlsContext>> TlsContext::Create(std::string_view authority,
                                                             const security::KeyPair& own) {
  std::shared_ptr<TlsContext> context(new TlsContext());
  Impl& impl = *context->impl_;
  CAIRN_RETURN_IF_ERROR(impl.Init());
  CAIRN_RETURN_IF_ERROR(impl.Present(own));
  CAIRN_ASSIGN_OR_RETURN(auto chain, x509::ParseChain(authority));
  X509* const certificate = SSL_CTX_get0_certificate(impl.ssl.get());
  if (!x509::SignedBy(certificate, chain.front().get())) {
    return Status(StatusCode::kInvalidArgument, "the certificate was not issued by this authority");
  }
  SSL_CTX_clear_chain_certs(impl.ssl.get());
  CAIRN_RETURN_IF_ERROR(AddToChain(impl.ssl.get(), chain));
  impl.authority = std::move(chain.front());
  context->principal_ = x509::PrincipalOf(certificate);
  return std::shared_ptr<const TlsContext>(std::move(context));
}

Status TlsContext::CheckIssuer(const security::KeyPair& authority) {
  CAIRN_RETURN_IF_ERROR(security::CheckAuthority(authority));
  security::KeyPair own;
  security::CertificateOrder order{.lifetime_seconds = 1};
  CAIRN_ASSIGN_OR_RETURN(own.key, security::NewPrivateKey());
  CAIRN_ASSIGN_OR_RETURN(order.public_key, security::PublicKeyOf(own.key));
  CAIRN_ASSIGN_OR_RETURN(own.certificate, security::IssueCertificate(authority, order));
  const auto context = Create(authority.certificate, own);
  if (context.ok()) return Status::Ok();
  return {StatusCode::kInvalidArgument,
          "TLS would reject this CA (" + context.status().message() +
              "); its chain needs SHA-256 or better, and RSA keys of at least 2048 bits"};
}

Result<std::shared_ptr<const TlsContext>> TlsContext::Pinned(std::string_view fingerprint) {
  if (fingerprint.size() != SHA256_DIGEST_LENGTH) {
    return Status(StatusCode::kInvalidArgument, "an authority's fingerprint has 32 bytes");
  }
  std::shared_ptr<const TlsContext> context(new TlsContext());
  CAIRN_RETURN_IF_ERROR(context->impl_->Init());
  context->impl_->pinned_fingerprint = fingerprint;
  return context;
}

Result<std::shared_ptr<const TlsContext>> TlsContext::ForHttps(const security::KeyPair& own) {
  std::shared_ptr<const TlsContext> context(new TlsContext());
  CAIRN_RETURN_IF_ERROR(context->impl_->Init());
  CAIRN_RETURN_IF_ERROR(context->impl_->Present(own));
  return context;
}

}  // namespace cairn::net
