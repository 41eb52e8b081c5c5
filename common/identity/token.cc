#include "common/identity/token.h"

#include <algorithm>
#include <optional>
#include <span>

#include "common/checksum.h"
#include "common/net/address.h"

namespace cairn::identity {
namespace {

constexpr std::string_view kTokenPrefix = "cairn1-";
constexpr std::string_view kBase32 = "abcdefghijklmnopqrstuvwxyz234567";  // RFC 4648
constexpr size_t kTokenChecksumBytes = 4;

std::string TokenText(std::string bytes) {
  const uint32_t checksum = Crc32c(std::as_bytes(std::span(bytes)));
  for (size_t i = 0; i < kTokenChecksumBytes; ++i) bytes += static_cast<char>(checksum >> (8 * i));
  std::string text(kTokenPrefix);
  uint32_t pending = 0;
  unsigned bits = 0;
  for (const char byte : bytes) {
    pending = (pending & 0xff) << 8 | static_cast<uint8_t>(byte);
    for (bits += 8; bits >= 5; bits -= 5) text += kBase32[pending >> (bits - 5) & 31];
  }
  if (bits > 0) text += kBase32[pending << (5 - bits) & 31];
  return text;
}

// The inverse of TokenText.
std::optional<std::string> TokenBytes(std::string_view text) {
  std::string bytes;
  uint32_t pending = 0;
  unsigned bits = 0;
  for (const char letter : text.substr(kTokenPrefix.size())) {
    const size_t value = kBase32.find(letter);
    if (value == std::string_view::npos) return std::nullopt;
    pending = (pending & 0xff) << 5 | static_cast<uint32_t>(value);
    for (bits += 5; bits >= 8; bits -= 8) bytes += static_cast<char>(pending >> (bits - 8));
  }
  if (bytes.size() < kTokenChecksumBytes) return std::nullopt;
  bytes.resize(bytes.size() - kTokenChecksumBytes);
  if (TokenText(bytes) != text) return std::nullopt;
  return bytes;
}

// Bytes beyond ASCII are typographic quotes and spaces. The checksum catches any that replaced a letter.
std::string WithoutPasteMarks(std::string_view text) {
  std::string bare;
  for (const char c : text) {
    if (c <= ' ' || c > '~' || std::string_view("\"'`\\<>").find(c) != std::string_view::npos) continue;
    bare += c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  }
  return bare;
}

bool HasKnownRoles(const proto::JoinToken& token) {
  if (token.machine_roles().empty())
    return token.role() != proto::ROLE_NONE && proto::Role_IsValid(token.role());
  return token.role() == proto::ROLE_NONE &&
         std::all_of(token.machine_roles().begin(), token.machine_roles().end(), [](int role) {
           return role == proto::ROLE_MASTER || role == proto::ROLE_CHUNKSERVER || role == proto::ROLE_HOST ||
                  role == proto::ROLE_GATEWAY;
         });
}

bool IsComplete(const proto::JoinToken& token) {
  Uuid cluster;
  return token.authority_fingerprint().size() == 32 && !token.secret().empty() &&
         Uuid::Parse(token.cluster_id(), &cluster) && HasKnownRoles(token) &&
         static_cast<size_t>(token.masters_size()) <= kMaxMasterAddresses &&
         std::all_of(token.masters().begin(), token.masters().end(),
                     [](const std::string& address) { return net::ParseHostPort(address).ok(); });
}

}  // namespace

std::string EncodeToken(const proto::JoinToken& token) { return TokenText(token.SerializeAsString()); }

Result<proto::JoinToken> DecodeToken(std::string_view text) {
  const std::string bare = text.size() <= kMaxTokenBytes ? WithoutPasteMarks(text) : "";
  if (!bare.starts_with(kTokenPrefix)) {
    return Status(StatusCode::kInvalidArgument,
                  "this is not a join token: `cairn token create` prints one, and it begins with cairn1-"
                  "; for `cairn machine join`, see `cairn machine invite`");
  }
  const auto bytes = TokenBytes(bare);
  if (!bytes) {
    return Status(StatusCode::kInvalidArgument,
                  "the token is incomplete or mistyped (its checksum does not match); copy all of it again");
  }
  proto::JoinToken token;
  if (!token.ParseFromString(*bytes) || !IsComplete(token)) {
    return Status(StatusCode::kInvalidArgument,
                  "this version of Cairn does not understand the token; install the masters' version");
  }
  return token;
}

}  // namespace cairn::identity
