#include "master/health/token_findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "master/access/access_records.h"

namespace cairn::master {
namespace {

constexpr std::string_view kTokenFindingPrefix = "join token ";
constexpr int64_t kTokenDaySeconds = 86'400;
constexpr int64_t kTokenNoticeSeconds = 14 * kTokenDaySeconds;  // before its expiry, and after it

// A token records neither its age nor the uses that it began with, so its identities stand in for both.
struct TokenJoins {
  uint64_t count = 0;
  int64_t first_unix_seconds = INT64_MAX;
};

// Empty if there is nothing to report.
std::string TokenProblem(const proto::TokenRecord& token, const TokenJoins& joins, int64_t now) {
  const uint64_t uses = joins.count + token.uses_left();
  const int64_t expiry = token.expires_unix_seconds();
  const bool lasting = expiry - std::min(joins.first_unix_seconds, now) > kTokenDaySeconds;
  if (uses < 2 || !(lasting || token.grant().provisioner())) return "";
  if (token.uses_left() == 0) return "is used up";
  if (expiry <= now) return "has expired";
  if (token.uses_left() <= std::max<uint64_t>(uses / 5, 1))
    return fmt::format("has {} of {} uses left", token.uses_left(), uses);
  if (expiry - now > kTokenNoticeSeconds) return "";
  const int64_t days = (expiry - now + kTokenDaySeconds - 1) / kTokenDaySeconds;
  return days == 1 ? "expires within a day" : fmt::format("expires within {} days", days);
}

}  // namespace

void AddTokenFindings(const MetaReader& meta, int64_t now_unix_seconds, proto::StatusResponse* status) {
  std::vector<proto::TokenRecord> tokens = AllJoinTokens(meta);
  std::erase_if(tokens, [&](const proto::TokenRecord& token) {
    return now_unix_seconds - token.expires_unix_seconds() > kTokenNoticeSeconds;
  });
  if (tokens.empty()) return;
  std::map<std::string, TokenJoins> joins;
  for (const proto::IdentityRecord& identity : AllIdentities(meta)) {
    TokenJoins& of_token = joins[identity.token()];
    ++of_token.count;
    of_token.first_unix_seconds = std::min(of_token.first_unix_seconds, identity.joined_unix_seconds());
  }
  for (const proto::TokenRecord& token : tokens) {
    const std::string problem = TokenProblem(token, joins[token.id()], now_unix_seconds);
    if (problem.empty()) continue;
    status->add_notes(fmt::format(
        "{0}{1} {2}: if more machines will join, give them a new one; then run `cairn token revoke {1}`",
        kTokenFindingPrefix, token.id(), problem));
  }
}

size_t CountTokenFindings(const proto::StatusResponse& status) {
  return std::count_if(status.notes().begin(), status.notes().end(),
                       [](const std::string& note) { return note.starts_with(kTokenFindingPrefix); });
}

}  // namespace cairn::master
