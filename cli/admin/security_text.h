// Security status, join tokens and identities as people read them.
//
// Thread-safety: pure functions.
#pragma once

#include <string>

#include "proto/cairn/security.pb.h"

namespace cairn::cli {

// "Security: ...", with the line's end.
std::string SecurityModeLine(const std::string& mode);
std::string SecurityStatusText(const proto::SecurityStatus& status);
std::string TokenListText(const proto::SecurityResponse& response);
std::string IdentityListText(const proto::SecurityResponse& response);

}  // namespace cairn::cli
