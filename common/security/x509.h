// Certificates and keys as OpenSSL's objects, for certificates.cc and the TLS layer.
//
// Thread-safety: pure functions.
#pragma once

#include <openssl/evp.h>
#include <openssl/x509.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "common/security/principal.h"
#include "common/status.h"

namespace cairn::security::x509 {

template <auto release>
struct Releaser {
  void operator()(auto* object) const { release(object); }
};
template <typename T, auto release>
using Owned = std::unique_ptr<T, Releaser<release>>;
using Certificate = Owned<X509, X509_free>;
using Key = Owned<EVP_PKEY, EVP_PKEY_free>;

// Call before other uses of OpenSSL, so that exit() does not free it under threads that still run.
void InitLibrary();
// `what` with OpenSSL's reason. Empties this thread's error queue.
Status Failure(StatusCode code, std::string what);

// At least one certificate, in the order of the text.
Result<std::vector<Certificate>> ParseChain(std::string_view pem);
Result<Key> ParsePrivateKey(std::string_view pem);
Result<Key> ParsePublicKey(std::string_view pem);
Result<std::string> CertificatePem(const X509* certificate);
Result<std::string> PrivateKeyPem(const EVP_PKEY* key);
Result<std::string> PublicKeyPem(const X509* certificate);
Result<std::string> PublicKeyPem(const EVP_PKEY* key);

// Directly, with no certificate in between. Ignores dates.
bool SignedBy(X509* certificate, X509* authority);
// Anonymous if the certificate names none.
Principal PrincipalOf(const X509* certificate);
std::string Sha256Of(const X509* certificate);
// 0 if the time is malformed.
int64_t UnixSeconds(const ASN1_TIME* time);

}  // namespace cairn::security::x509
