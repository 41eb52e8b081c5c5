#include "common/security/principal.h"

#include <array>

namespace cairn::security {
namespace {

constexpr std::array<std::string_view, 7> kRoleNames = {"none", "master", "chunkserver", "host",
                                                        "user", "admin",  "gateway"};

}  // namespace

std::string_view RoleName(Role role) {
  const auto index = static_cast<size_t>(role);
  return index < kRoleNames.size() ? kRoleNames[index] : "unknown";
}

std::optional<Role> ParseRole(std::string_view name) {
  for (size_t index = 1; index < kRoleNames.size(); ++index) {
    if (kRoleNames[index] == name) return static_cast<Role>(index);
  }
  return std::nullopt;
}

std::string_view ModeName(Mode mode) {
  if (mode == Mode::kOpen) return "open";
  return mode == Mode::kSwitching ? "switching" : "enforced";
}

std::string DescribeIdentity(const std::string& name) {
  constexpr std::string_view kLocal = "local:";
  if (!name.starts_with(kLocal)) return "identity " + name;
  const std::string uid = name.substr(kLocal.size());
  return "identity " + name + " (" + (uid == "0" ? "root" : "uid " + uid) + " on the master's machine)";
}

std::string Describe(const Principal& principal) {
  if (principal.anonymous()) return "an anonymous peer";
  if (principal.role == Role::kMaster) return "a master";
  if (principal.local()) return "local:" + std::to_string(principal.local_uid());
  return std::string(RoleName(principal.role)) + " " + std::to_string(principal.id);
}

}  // namespace cairn::security
