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
std::string S3KeyListText(const proto::SecurityResponse& response);
std::string PublicVolumesText(const proto::SecurityResponse& response);
// A new key, as commands for a shell.
std::string S3KeyExports(const proto::SecurityResponse& response);
std::string IdentityListText(const proto::SecurityResponse& response);

}  // namespace cairn::cli
