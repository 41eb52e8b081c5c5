// Who is at the other end of a connection, as its verified certificate says (docs/design/security.md).
//
// Thread-safety: values only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/ids.h"

namespace cairn::security {

// Stored, and equal to proto::Role: do not change the values.
enum class Role : uint8_t {
  kNone = 0,
  kMaster = 1,
  kChunkserver = 2,
  kHost = 3,
  kUser = 4,
  kAdmin = 5,
  kGateway = 6
};

// Stored, and equal to proto::SecurityMode: do not change the values.
enum class Mode : uint8_t {
  kOpen = 0,       // there is no certificate authority
  kSwitching = 1,  // machines may join, and peers without an identity are still served
  kEnforced = 2,
};

// A user of a master's machine has the identity kLocalIdentityBase + uid. Joined identities lie below.
inline constexpr uint64_t kLocalIdentityBase = uint64_t{1} << 48;

struct Principal {
  bool anonymous() const { return role == Role::kNone; }
  bool local() const { return id >= kLocalIdentityBase; }
  uint32_t local_uid() const { return static_cast<uint32_t>(id - kLocalIdentityBase); }
  bool operator==(const Principal&) const = default;

  Uuid cluster;
  Role role = Role::kNone;
  uint64_t id = 0;               // 0 for masters and anonymous peers
  std::vector<uint32_t> groups;  // of a local user, the primary group first
};

std::string_view RoleName(Role role);
std::optional<Role> ParseRole(std::string_view name);
std::string_view ModeName(Mode mode);  // "open", "switching" or "enforced"
// "host 17", "local:1600", "a master", "an anonymous peer".
std::string Describe(const Principal& principal);
// For messages: "identity web1", "identity local:0 (root on the master's machine)".
std::string DescribeIdentity(const std::string& name);

}  // namespace cairn::security
