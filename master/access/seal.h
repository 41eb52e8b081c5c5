// Creates and opens the sealed record of an authority (docs/reference/formats.md).
//
//   sealed = nonce[12] AES-256-GCM(AuthoritySecrets) tag[16]
//   key = SHA-256("cairn seal " cluster key);  associated data = cluster id, CA certificate
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/status.h"
#include "master/runtime/options.h"
#include "proto/cairn/security.pb.h"

namespace cairn::master {

// With the operator's CA or a new one. The mode and version are not set.
Result<proto::SecurityRecord> SealNewAuthority(const SecurityOptions& options, const std::string& cluster,
                                               const std::string& cluster_key, int64_t now_unix_seconds);
// kFailedPrecondition for another key or an altered record.
Result<proto::AuthoritySecrets> UnsealAuthority(const proto::SecurityRecord& record,
                                                const std::string& cluster_key);

// The same box for any text that is not empty, under the key SHA-256(secret).
Result<std::string> SealBytes(const std::string& secret, const std::string& covered, std::string_view text);
std::optional<std::string> UnsealBytes(const std::string& secret, const std::string& covered,
                                       std::string box);

std::string RawSha256(std::string text);
Result<std::string> RandomSecret(size_t bytes);
std::string HexDigitsOf(std::string_view bytes);
// SHA-256 in hex. Only for random secrets, which need no salt.
std::string HashOfSecret(std::string_view secret);

}  // namespace cairn::master
