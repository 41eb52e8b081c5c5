#include "s3/rules/readers.h"

#include <endian.h>
#include <fmt/format.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <map>

#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

// As in acl(5): a user's entry decides, or else those of their groups, or else `others`.
struct Readers {
  using ById = std::map<uint32_t, bool>;
  ById users;
  ById groups;
  bool others = false;
};

bool AllRead(const Readers::ById& entries) {
  return std::ranges::all_of(entries, &Readers::ById::value_type::second);
}

Readers ReadersOf(const Permissions& file) {
  const std::vector<AclEntry> entries = EntriesOfAcl(file.acl);
  // An owner can always chmod.
  Readers readers{.users = {{file.uid, true}}, .others = (file.mode & S_IROTH) != 0};
  uint32_t mask = (file.mode & S_IRWXG) >> 3;
  for (const AclEntry& each : entries) {
    if (each.tag == ACL_MASK) mask &= each.rights;
    if (each.tag == ACL_OTHER) readers.others &= (each.rights & ACL_READ) != 0;
  }
  if (entries.empty() || mask == 0) {  // Linux ignores an ACL whose mask is empty
    readers.groups[file.gid] = (mask & ACL_READ) != 0;
    return readers;
  }
  for (const AclEntry& each : entries) {
    const bool reads = (each.rights & mask & ACL_READ) != 0;
    if (each.tag == ACL_USER) readers.users.emplace(each.id, reads);
    if (each.tag == ACL_GROUP) readers.groups[each.id] |= reads;
    if (each.tag == ACL_GROUP_OBJ) readers.groups[file.gid] |= reads;
  }
  return readers;
}

bool AddsReaders(const Readers& source, const Readers& copy) {
  const bool open = source.others && AllRead(source.groups);
  const auto admits_more = [open](const Readers::ById& before, const Readers::ById& after) {
    return std::ranges::any_of(after, [&](const auto& each) {
      return each.second && !(before.contains(each.first) ? before.at(each.first) : open);
    });
  };
  const auto drops_refusal = [](const Readers::ById& before, const Readers::ById& after) {
    return std::ranges::any_of(before,
                               [&](const auto& each) { return !each.second && !after.contains(each.first); });
  };
  if (admits_more(source.users, copy.users) || admits_more(source.groups, copy.groups)) return true;
  if (copy.others && (!source.others || drops_refusal(source.groups, copy.groups))) return true;
  return (copy.others || std::ranges::any_of(copy.groups, &Readers::ById::value_type::second)) &&
         drops_refusal(source.users, copy.users);
}

}  // namespace

std::vector<AclEntry> EntriesOfAcl(std::string_view acl) {
  std::vector<AclEntry> entries;
  posix_acl_xattr_entry each{};
  for (size_t at = sizeof(posix_acl_xattr_header); at + sizeof each <= acl.size(); at += sizeof each) {
    std::memcpy(&each, &acl[at], sizeof each);
    entries.push_back({le16toh(each.e_tag), le32toh(each.e_id), le16toh(each.e_perm)});
  }
  return entries;
}

bool EverybodyReads(const Permissions& file) {
  const Readers readers = ReadersOf(file);
  return readers.others && AllRead(readers.users) && AllRead(readers.groups);
}

std::string EncodePermissions(const Permissions& file) {
  constexpr size_t kMaxAclBytes = 1024;  // those of 10,000 parts are in memory at once
  if (file.acl.size() > kMaxAclBytes) return "closed";
  return fmt::format("{} {} {} {}", file.uid, file.gid, file.mode, file.acl);
}

Permissions DecodePermissions(std::string_view text) {
  Permissions file;
  for (uint32_t* field : {&file.uid, &file.gid, &file.mode}) {
    const size_t end = text.find(' ');
    const auto number = ParseNumber(text.substr(0, end));
    if (end == std::string_view::npos || !number || *number > UINT32_MAX) return {};
    *field = static_cast<uint32_t>(*number);
    text.remove_prefix(end + 1);
  }
  file.acl = text;
  return file;
}

uint32_t ModeOfCopy(const std::set<Permissions>& sources, Permissions copy) {
  for (const uint32_t mode : {0666, 0660, 0606}) {
    copy.mode = mode;
    const Readers after = ReadersOf(copy);
    const auto widens = [&](const Permissions& source) {
      Readers before = ReadersOf(source);
      before.users[copy.uid] = true;  // who copies it has read it
      return (mode & ~source.mode & (S_IRGRP | S_IROTH)) != 0 || AddsReaders(before, after);
    };
    if (std::ranges::none_of(sources, widens)) return mode;
  }
  return 0600;
}

}  // namespace cairn::s3
