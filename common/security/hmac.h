// HMAC with SHA-256 (RFC 2104) of many texts under one key. OpenSSL's HMAC() looks up its algorithms and
// prepares the key at every call, which takes several times as long as the digest of a short text.
// Thread-safety: one thread at a time.
#pragma once

#include <openssl/types.h>

#include <memory>
#include <string>
#include <string_view>

namespace cairn::security {

class HmacSha256 {
 public:
  // `key` is not empty.
  explicit HmacSha256(std::string_view key);
  // 32 bytes.
  std::string Of(std::string_view text);

 private:
  std::unique_ptr<EVP_MAC_CTX, void (*)(EVP_MAC_CTX*)> context_;
};

}  // namespace cairn::security
