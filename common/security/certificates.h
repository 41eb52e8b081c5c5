// Keys and X.509 certificates, all as PEM text. Keys are ECDSA P-256; an operator's CA may have any type.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/security/principal.h"
#include "common/status.h"

namespace cairn::security {

struct KeyPair {
  std::string certificate;  // may be followed by its chain
  std::string key;
};

struct CertificateFacts {
  Principal principal;  // anonymous if the certificate names none
  std::string public_key;
  int64_t issued_unix_seconds = 0;
  int64_t expires_unix_seconds = 0;
};

struct CertificateOrder {
  Principal principal;
  std::string public_key;
  int64_t now_unix_seconds = 0;
  int64_t lifetime_seconds = 0;
  std::vector<std::string> hosts;  // names or addresses, for HTTPS and etcd; malformed ones are left out
};

Result<std::string> NewPrivateKey();
Result<std::string> PublicKeyOf(std::string_view private_key);
Result<KeyPair> NewAuthority(const std::string& name, int64_t now_unix_seconds);
// The same secret `seed`, of at least 32 bytes, gives the same key. The certificates of two calls differ in
// their bytes, but each verifies what the other has issued.
Result<KeyPair> DeriveAuthority(const std::string& name, std::string_view seed);
// Whether an operator's certificate may sign others, and matches its key.
Status CheckAuthority(const KeyPair& authority);
Result<std::string> IssueCertificate(const KeyPair& authority, const CertificateOrder& order);
// Does not verify the signature.
Result<CertificateFacts> ReadCertificate(std::string_view certificate);
// These ignore dates, and are false for text that is no certificate.
bool IsIssuedBy(std::string_view certificate, std::string_view authority);
bool CertifiesHosts(std::string_view certificate, const std::vector<std::string>& hosts);
// When each certificate of a chain or bundle expires, in Unix seconds; empty if the text has none.
std::vector<int64_t> ExpiriesOf(std::string_view certificates);
// The 32 bytes of SHA-256 over the first certificate's DER form.
Result<std::string> Fingerprint(std::string_view certificate);

}  // namespace cairn::security
