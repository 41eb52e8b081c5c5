#include "master/access/seal.h"

#include <fmt/format.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include <memory>

#include "common/security/certificates.h"

namespace cairn::master {
namespace {

constexpr size_t kSealNonceBytes = 12;
constexpr size_t kSealTagBytes = 16;
constexpr size_t kRootSecretBytes = 32;

enum class SealDirection : uint8_t { kOpen = 0, kClose = 1 };  // as OpenSSL numbers them

unsigned char* Octets(std::string& text) { return reinterpret_cast<unsigned char*>(text.data()); }

// Transforms `box`, which has the layout of a seal, in place.
bool TurnSeal(SealDirection direction, std::string key, std::string covered, std::string& box) {
  if (box.size() <= kSealNonceBytes + kSealTagBytes) return false;
  const int text_bytes = static_cast<int>(box.size() - kSealNonceBytes - kSealTagBytes);
  unsigned char* text = Octets(box) + kSealNonceBytes;
  unsigned char* tag = text + text_bytes;
  const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> owner(EVP_CIPHER_CTX_new(),
                                                                              EVP_CIPHER_CTX_free);
  EVP_CIPHER_CTX* cipher = owner.get();
  const bool opens = direction == SealDirection::kOpen;
  int length = 0;
  return cipher != nullptr &&
         EVP_CipherInit_ex(cipher, EVP_aes_256_gcm(), nullptr, Octets(key), Octets(box),
                           static_cast<int>(direction)) == 1 &&
         EVP_CipherUpdate(cipher, nullptr, &length, Octets(covered), static_cast<int>(covered.size())) == 1 &&
         EVP_CipherUpdate(cipher, text, &length, text, text_bytes) == 1 &&
         (!opens || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, kSealTagBytes, tag) == 1) &&
         EVP_CipherFinal_ex(cipher, tag, &length) == 1 &&
         (opens || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, kSealTagBytes, tag) == 1);
}

}  // namespace

std::string RawSha256(std::string text) {
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  SHA256(Octets(text), text.size(), Octets(digest));
  return digest;
}

Result<std::string> SealBytes(const std::string& secret, const std::string& covered, std::string_view text) {
  CAIRN_ASSIGN_OR_RETURN(std::string box, RandomSecret(kSealNonceBytes));
  box.append(text).append(kSealTagBytes, '\0');
  if (!TurnSeal(SealDirection::kClose, RawSha256(secret), covered, box))
    return Status(StatusCode::kIoError, "OpenSSL cannot encrypt with AES-256-GCM");
  return box;
}

std::optional<std::string> UnsealBytes(const std::string& secret, const std::string& covered,
                                       std::string box) {
  if (!TurnSeal(SealDirection::kOpen, RawSha256(secret), covered, box)) return std::nullopt;
  return box.substr(kSealNonceBytes, box.size() - kSealNonceBytes - kSealTagBytes);
}

Result<proto::SecurityRecord> SealNewAuthority(const SecurityOptions& options, const std::string& cluster,
                                               const std::string& cluster_key, int64_t now_unix_seconds) {
  security::KeyPair ca{options.ca_certificate, options.ca_key};
  if (ca.certificate.empty()) {
    CAIRN_ASSIGN_OR_RETURN(ca, security::NewAuthority("Cairn " + cluster, now_unix_seconds));
  }
  proto::AuthoritySecrets secrets;
  secrets.set_ca_key(ca.key);
  CAIRN_ASSIGN_OR_RETURN(*secrets.mutable_capability_secret(), RandomSecret(kRootSecretBytes));
  proto::SecurityRecord record;
  record.set_cluster(cluster);
  record.set_ca_certificate(ca.certificate);
  CAIRN_ASSIGN_OR_RETURN(
      *record.mutable_sealed(),
      SealBytes("cairn seal " + cluster_key, cluster + ca.certificate, secrets.SerializeAsString()));
  return record;
}

Result<proto::AuthoritySecrets> UnsealAuthority(const proto::SecurityRecord& record,
                                                const std::string& cluster_key) {
  const auto text =
      UnsealBytes("cairn seal " + cluster_key, record.cluster() + record.ca_certificate(), record.sealed());
  proto::AuthoritySecrets secrets;
  if (!text || !secrets.ParseFromString(*text))
    return Status(StatusCode::kFailedPrecondition, "the cluster key does not fit this metadata");
  return secrets;
}

Result<std::string> RandomSecret(size_t bytes) {
  std::string secret(bytes, '\0');
  if (RAND_bytes(Octets(secret), static_cast<int>(bytes)) != 1)
    return Status(StatusCode::kIoError, "the system gives no random bytes");
  return secret;
}

std::string HexDigitsOf(std::string_view bytes) {
  std::string digits;
  for (const char byte : bytes) digits += fmt::format("{:02x}", static_cast<unsigned char>(byte));
  return digits;
}

std::string HashOfSecret(std::string_view secret) { return HexDigitsOf(RawSha256(std::string(secret))); }

}  // namespace cairn::master
