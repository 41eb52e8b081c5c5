#include "common/security/principal_uri.h"

#include <algorithm>
#include <charconv>

namespace cairn::security {
namespace {

constexpr std::string_view kUriScheme = "cairn://";

std::string_view TakeUriSegment(std::string_view& rest) {
  const std::string_view segment = rest.substr(0, rest.find('/'));
  rest.remove_prefix(std::min(rest.size(), segment.size() + 1));
  return segment;
}

template <typename Int>
bool TakeUriNumber(std::string_view& rest, Int& number) {
  const std::string_view digits = TakeUriSegment(rest);
  return std::from_chars(digits.data(), digits.data() + digits.size(), number).ec == std::errc();
}

}  // namespace

std::string PrincipalUri(const Principal& principal) {
  std::string uri = std::string(kUriScheme) + principal.cluster.ToString() + "/" +
                    std::string(RoleName(principal.role)) + "/" + std::to_string(principal.id);
  for (const uint32_t group : principal.groups) uri.append("/").append(std::to_string(group));
  return uri;
}

std::optional<Principal> ParsePrincipalUri(std::string_view uri) {
  if (!uri.starts_with(kUriScheme)) return std::nullopt;
  std::string_view rest = uri.substr(kUriScheme.size());
  Principal principal;
  if (!Uuid::Parse(std::string(TakeUriSegment(rest)), &principal.cluster)) return std::nullopt;
  principal.role = ParseRole(TakeUriSegment(rest)).value_or(Role::kNone);
  if (principal.anonymous() || !TakeUriNumber(rest, principal.id)) return std::nullopt;
  while (!rest.empty() && principal.groups.size() < kMaxCertifiedGroups) {
    if (!TakeUriNumber(rest, principal.groups.emplace_back())) return std::nullopt;
  }
  if (PrincipalUri(principal) != uri) return std::nullopt;
  return principal;
}

}  // namespace cairn::security
