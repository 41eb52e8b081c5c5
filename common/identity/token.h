// Join tokens as text: "cairn1-", then the JoinToken and its CRC32C in base 32 (docs/reference/formats.md).
//
// Thread-safety: pure functions.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "common/status.h"
#include "proto/cairn/identity.pb.h"

namespace cairn::identity {

inline constexpr size_t kMaxTokenBytes = 32 << 10;
inline constexpr size_t kMaxMasterAddresses = 32;

inline constexpr char kMachineTokenAdvice[] =
    "this token sets up a whole machine: run `cairn machine join TOKEN` as root. The token was not used";

std::string EncodeToken(const proto::JoinToken& token);
// Ignores what pasting adds: white space, line breaks, quotes, and a change of case. Otherwise
// kInvalidArgument, which never quotes the text.
Result<proto::JoinToken> DecodeToken(std::string_view text);

}  // namespace cairn::identity
