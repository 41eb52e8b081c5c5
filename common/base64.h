// Base64 with padding (RFC 4648, section 4), for texts below 2 GiB. Users link OpenSSL::Crypto.
//
// Thread-safety: pure functions.
#pragma once

#include <openssl/evp.h>

#include <optional>
#include <string>
#include <string_view>

namespace cairn {

inline std::string Base64(std::string_view bytes) {
  std::string text((bytes.size() + 2) / 3 * 4 + 1, '\0');
  text.resize(EVP_EncodeBlock(reinterpret_cast<unsigned char*>(text.data()),
                              reinterpret_cast<const unsigned char*>(bytes.data()),
                              static_cast<int>(bytes.size())));
  return text;
}

// Decodes up to the first character that is not a digit, and needs no padding.
inline std::string FromBase64Prefix(std::string_view text) {
  text = text.substr(
      0, text.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"));
  const std::string groups = std::string(text).append(4 - text.size() % 4, 'A');  // zero bits
  std::string bytes(groups.size(), '\0');
  EVP_DecodeBlock(reinterpret_cast<unsigned char*>(bytes.data()),
                  reinterpret_cast<const unsigned char*>(groups.data()), static_cast<int>(groups.size()));
  bytes.resize(text.size() * 3 / 4);
  return bytes;
}

// Accepts only what Base64 produces.
inline std::optional<std::string> FromBase64(std::string_view text) {
  const std::string bytes = FromBase64Prefix(text);
  return Base64(bytes) == text ? std::optional(bytes) : std::nullopt;
}

}  // namespace cairn
