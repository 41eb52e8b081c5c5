// Security status, join tokens, identities and machines as people read and type them.
//
// Thread-safety: pure functions, except ReadJoinToken.
#pragma once

#include <string>
#include <vector>

#include "common/status.h"
#include "proto/cairn/identity.pb.h"
#include "proto/cairn/security.pb.h"

namespace cairn::cli {

struct Context;

// "Security: ...", with the line's end.
std::string SecurityModeLine(const std::string& mode);
std::string SecurityStatusText(const proto::SecurityStatus& status);
std::string TokenListText(const proto::SecurityResponse& response);
std::string S3KeyListText(const proto::SecurityResponse& response);
std::string PublicVolumesText(const proto::SecurityResponse& response);
// A new key, as commands for a shell.
std::string S3KeyExports(const proto::SecurityResponse& response);
std::string IdentityListText(const proto::SecurityResponse& response);
std::string MachineListText(const proto::SecurityResponse& response);

// The options that all commands which make a token have.
struct TokenArguments {
  std::vector<std::string> volumes;
  bool all_volumes = false;
  bool read_only = false;
  std::string expires = "1h";
  std::string uses = "1";
};
Status FillTokenTerms(const TokenArguments& given, proto::SecurityRequest* request);
// An unset shell variable must not select a default that grants more.
inline std::string NeedsValue(const std::string& value) { return value.empty() ? "needs a value" : ""; }

// "-" reads it from standard input.
Result<proto::JoinToken> ReadJoinToken(const Context& context, const std::vector<std::string>& words);

}  // namespace cairn::cli
