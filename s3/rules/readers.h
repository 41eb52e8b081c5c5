// Who may read a file by its mode and POSIX ACL, and the mode that gives its copy no other readers.
//
// Thread-safety: pure functions.
#pragma once

#include <compare>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::s3 {

struct AclEntry {
  int tag = 0;  // of linux/posix_acl.h
  uint32_t id = 0;
  uint32_t rights = 0;
};
// From the value of system.posix_acl_access or system.posix_acl_default.
std::vector<AclEntry> EntriesOfAcl(std::string_view acl);

struct Permissions {
  std::strong_ordering operator<=>(const Permissions&) const = default;

  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t mode = 0;
  std::string acl;  // may be empty
};
bool EverybodyReads(const Permissions& file);

// Stored with a copied part, as "UID GID MODE ACL" with decimal numbers. Other text, and an ACL of more than
// 127 entries, come back as permissions that admit nobody.
std::string EncodePermissions(const Permissions& file);
Permissions DecodePermissions(std::string_view text);

// The widest mode to create `copy` with, so that whoever may read it may read all `sources`, whatever groups
// they are in. `copy.acl` is the default ACL of its directory.
uint32_t ModeOfCopy(const std::set<Permissions>& sources, Permissions copy);

}  // namespace cairn::s3
