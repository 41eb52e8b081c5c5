// How a certificate names its principal: cairn://CLUSTER/ROLE/ID[/GROUP]... (docs/reference/formats.md).
//
// Thread-safety: pure functions.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "common/security/principal.h"

namespace cairn::security {

// Keeps a certificate below the 100 KiB that OpenSSL accepts of a peer.
inline constexpr size_t kMaxCertifiedGroups = 4096;

std::string PrincipalUri(const Principal& principal);
// Accepts only what PrincipalUri writes.
std::optional<Principal> ParsePrincipalUri(std::string_view uri);

}  // namespace cairn::security
