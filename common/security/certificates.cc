#include "common/security/certificates.h"

#include <openssl/bn.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <cctype>

#include "common/security/hmac.h"
#include "common/security/principal_uri.h"
#include "common/security/x509.h"

namespace cairn::security {
namespace {

// For browsers and stock gRPC clients with a slow clock. Stored certificates depend on the value.
constexpr int64_t kBackdateSeconds = int64_t{2} * 86'400;
constexpr int64_t kAuthoritySeconds = int64_t{100} * 365 * 86'400;
constexpr std::string_view kRoleDomain = ".cairn";  // stock clients verify the name ROLE.cairn
constexpr size_t kMaxCommonNameBytes = 64;          // RFC 5280
constexpr int kSerialBits = 127;

Result<x509::Key> GenerateP256() {
  x509::InitLibrary();
  x509::Key key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  if (!key) return x509::Failure(StatusCode::kIoError, "cannot generate a key");
  return key;
}

// Builds one certificate; Sign reports whether any step failed.
class CertificateDraft {
 public:
  // Without an issuer the certificate is self-signed.
  CertificateDraft(const std::string& name, EVP_PKEY* key, X509* issuer)
      : certificate_(X509_new()), issuer_(issuer != nullptr ? issuer : certificate_.get()) {
    X509* const own = certificate_.get();
    const x509::Owned<BIGNUM, BN_free> serial(BN_new());
    CAIRN_CHECK(own != nullptr && serial != nullptr, "out of memory");
    Step(X509_set_version(own, X509_VERSION_3) == 1);
    Step(BN_rand(serial.get(), kSerialBits, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1);
    Step(BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(own)) != nullptr);
    Step(X509_NAME_add_entry_by_NID(X509_get_subject_name(own), NID_commonName, MBSTRING_ASC,
                                    reinterpret_cast<const unsigned char*>(name.data()),
                                    static_cast<int>(std::min(name.size(), kMaxCommonNameBytes)), -1,
                                    0) == 1);
    Step(X509_set_issuer_name(own, X509_get_subject_name(issuer_)) == 1);
    Step(X509_set_pubkey(own, key) == 1);
    Extend(NID_subject_key_identifier, "hash");
  }

  void SetValidity(int64_t now_unix_seconds, int64_t lifetime_seconds) {
    const int64_t end = now_unix_seconds + std::min(lifetime_seconds, kAuthoritySeconds);
    Step(ASN1_TIME_set(X509_getm_notBefore(certificate_.get()), now_unix_seconds - kBackdateSeconds) !=
         nullptr);
    Step(ASN1_TIME_set(X509_getm_notAfter(certificate_.get()), end) != nullptr);
  }

  void Extend(int nid, const std::string& value) {
    X509V3_CTX context{};
    X509V3_set_ctx(&context, issuer_, certificate_.get(), nullptr, nullptr, 0);
    const x509::Owned<X509_EXTENSION, X509_EXTENSION_free> extension(
        X509V3_EXT_nconf_nid(nullptr, &context, nid, value.c_str()));
    Step(extension && X509_add_ext(certificate_.get(), extension.get(), -1) == 1);
  }

  Result<std::string> Sign(EVP_PKEY* key) {
    // No digest: the key's default, since Ed25519 accepts none.
    if (!good_ || X509_sign(certificate_.get(), key, nullptr) <= 0) {
      return x509::Failure(StatusCode::kInvalidArgument, "cannot make a certificate");
    }
    return x509::CertificatePem(certificate_.get());
  }

 private:
  void Step(bool succeeded) { good_ = good_ && succeeded; }

  const x509::Certificate certificate_;
  X509* const issuer_;
  bool good_ = true;
};

// In the syntax of OpenSSL's configuration; empty for what a certificate must not name. A comma would add
// a name of the requester's choice, and stock gRPC clients know a master by its name alone.
std::string AlternativeName(std::string host) {
  if (host.find('\0') != std::string::npos) return {};
  if (x509::Owned<ASN1_OCTET_STRING, ASN1_OCTET_STRING_free>(a2i_IPADDRESS(host.c_str())) &&
      host.find_first_not_of("0123456789abcdefABCDEF.:") == std::string::npos) {
    return "IP:" + host;
  }
  for (char& letter : host) letter = static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
  while (host.ends_with('.')) host.pop_back();
  const bool plain = host.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_") == std::string::npos;
  return plain && !host.empty() && !host.ends_with(kRoleDomain) ? "DNS:" + host : "";
}

std::string AlternativeNames(const CertificateOrder& order) {
  std::string names;
  const auto add = [&names](const std::string& name) {
    if (!name.empty()) names.append(names.empty() ? "" : ",").append(name);
  };
  if (!order.principal.anonymous()) {
    add("URI:" + PrincipalUri(order.principal));
    add(std::string("DNS:").append(RoleName(order.principal.role)).append(kRoleDomain));
  }
  for (const std::string& host : order.hosts) add(AlternativeName(host));
  return names;
}

Result<KeyPair> SelfSignedAuthority(const std::string& name, const x509::Key& key, int64_t now_unix_seconds) {
  CertificateDraft draft(name, key.get(), nullptr);
  draft.SetValidity(now_unix_seconds, kAuthoritySeconds);
  draft.Extend(NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
  draft.Extend(NID_key_usage, "critical,keyCertSign");
  KeyPair authority;
  CAIRN_ASSIGN_OR_RETURN(authority.certificate, draft.Sign(key.get()));
  CAIRN_ASSIGN_OR_RETURN(authority.key, x509::PrivateKeyPem(key.get()));
  return authority;
}

}  // namespace

Result<std::string> NewPrivateKey() {
  CAIRN_ASSIGN_OR_RETURN(const x509::Key key, GenerateP256());
  return x509::PrivateKeyPem(key.get());
}

Result<std::string> PublicKeyOf(std::string_view private_key) {
  CAIRN_ASSIGN_OR_RETURN(const x509::Key key, x509::ParsePrivateKey(private_key));
  return x509::PublicKeyPem(key.get());
}

Result<KeyPair> NewAuthority(const std::string& name, int64_t now_unix_seconds) {
  CAIRN_ASSIGN_OR_RETURN(const x509::Key key, GenerateP256());
  return SelfSignedAuthority(name, key, now_unix_seconds);
}

Result<KeyPair> DeriveAuthority(const std::string& name, std::string_view seed) {
  constexpr int64_t kStartUnixSeconds = 1'577'836'800;  // 2020, so that no machine's clock matters
  if (seed.size() < 32) return Status(StatusCode::kInvalidArgument, "an authority's seed needs 32 bytes");
  x509::InitLibrary();
  // Running clusters depend on this derivation.
  std::string scalar = HmacSha256(seed).Of(name);
  scalar[0] = static_cast<char>(scalar[0] & 0x7f);  // below the order of P-256
  // An ECPrivateKey (RFC 5915) without the optional public key, which OpenSSL then computes.
  const std::string der =
      "\x30\x31\x02\x01\x01\x04\x20" + scalar + "\xa0\x0a\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
  const auto* bytes = reinterpret_cast<const unsigned char*>(der.data());
  const x509::Key key(d2i_PrivateKey(EVP_PKEY_EC, nullptr, &bytes, std::ssize(der)));
  if (!key) return x509::Failure(StatusCode::kIoError, "cannot derive a key");
  return SelfSignedAuthority(name, key, kStartUnixSeconds);
}

Status CheckAuthority(const KeyPair& authority) {
  CAIRN_ASSIGN_OR_RETURN(const auto chain, x509::ParseChain(authority.certificate));
  CAIRN_ASSIGN_OR_RETURN(const x509::Key key, x509::ParsePrivateKey(authority.key));
  if (X509_check_ca(chain.front().get()) != 1) {
    return {StatusCode::kInvalidArgument,
            "the certificate may not sign others: it needs CA:TRUE and keyCertSign"};
  }
  if (X509_check_private_key(chain.front().get(), key.get()) != 1) {
    return x509::Failure(StatusCode::kInvalidArgument, "the key does not belong to the first certificate");
  }
  return Status::Ok();
}

Result<std::string> IssueCertificate(const KeyPair& authority, const CertificateOrder& order) {
  const Principal& principal = order.principal;
  if (principal.groups.size() > kMaxCertifiedGroups) {
    return Status(StatusCode::kInvalidArgument, "a certificate holds at most " +
                                                    std::to_string(kMaxCertifiedGroups) + " groups, not " +
                                                    std::to_string(principal.groups.size()));
  }
  CAIRN_ASSIGN_OR_RETURN(const x509::Key key, x509::ParsePublicKey(order.public_key));
  CAIRN_ASSIGN_OR_RETURN(const auto chain, x509::ParseChain(authority.certificate));
  CAIRN_ASSIGN_OR_RETURN(const x509::Key signer, x509::ParsePrivateKey(authority.key));
  CertificateDraft draft("Cairn " + std::string(principal.anonymous() ? "service" : RoleName(principal.role)),
                         key.get(), chain.front().get());
  draft.SetValidity(order.now_unix_seconds, order.lifetime_seconds);
  draft.Extend(NID_basic_constraints, "critical,CA:FALSE");
  draft.Extend(NID_key_usage, "critical,digitalSignature");
  draft.Extend(NID_ext_key_usage, "serverAuth,clientAuth");  // mounts serve metrics, too
  draft.Extend(NID_authority_key_identifier, "keyid,issuer");
  if (const std::string names = AlternativeNames(order); !names.empty())
    draft.Extend(NID_subject_alt_name, names);
  return draft.Sign(signer.get());
}

Result<CertificateFacts> ReadCertificate(std::string_view certificate) {
  CAIRN_ASSIGN_OR_RETURN(const auto chain, x509::ParseChain(certificate));
  const X509* const first = chain.front().get();
  CertificateFacts facts;
  facts.principal = x509::PrincipalOf(first);
  CAIRN_ASSIGN_OR_RETURN(facts.public_key, x509::PublicKeyPem(first));
  facts.issued_unix_seconds = x509::UnixSeconds(X509_get0_notBefore(first)) + kBackdateSeconds;
  facts.expires_unix_seconds = x509::UnixSeconds(X509_get0_notAfter(first));
  return facts;
}

bool IsIssuedBy(std::string_view certificate, std::string_view authority) {
  const auto chain = x509::ParseChain(certificate);
  const auto issuer = x509::ParseChain(authority);
  return chain.ok() && issuer.ok() && x509::SignedBy(chain->front().get(), issuer->front().get());
}

bool CertifiesHosts(std::string_view certificate, const std::vector<std::string>& hosts) {
  const auto chain = x509::ParseChain(certificate);
  const auto named = [&chain](std::string host) {
    while (host.ends_with('.')) host.pop_back();
    X509* const first = chain->front().get();
    return X509_check_ip_asc(first, host.c_str(), 0) == 1 ||
           X509_check_host(first, host.c_str(), host.size(), 0, nullptr) == 1;
  };
  return chain.ok() && std::ranges::all_of(hosts, named);
}

std::vector<int64_t> ExpiriesOf(std::string_view certificates) {
  std::vector<int64_t> expiries;
  const auto chain = x509::ParseChain(certificates);
  if (!chain.ok()) return expiries;
  for (const x509::Certificate& each : *chain)
    expiries.push_back(x509::UnixSeconds(X509_get0_notAfter(each.get())));
  return expiries;
}

Result<std::string> Fingerprint(std::string_view certificate) {
  CAIRN_ASSIGN_OR_RETURN(const auto chain, x509::ParseChain(certificate));
  return x509::Sha256Of(chain.front().get());
}

}  // namespace cairn::security
