#include "cli/copy/metadata.h"

#include <sys/stat.h>
#include <unistd.h>

namespace cairn::cli {
namespace {

bool IsAclName(const std::string& name) { return name.starts_with("system.posix_acl_"); }

// These vouch for the old content, or are offsets into it.
bool EndsWithWrite(const std::string& name) {
  return name == client::kCapability || name == "security.ima" || name == "security.evm" ||
         name.starts_with("user.cairn.queue.");
}

bool SameOwners(const client::Attributes& a, const client::Attributes& b) {
  return a.uid == b.uid && a.gid == b.gid;
}

Status SetOwners(Tree& tree, const std::string& path, std::optional<uint32_t> uid, uint32_t gid) {
  client::SetAttributes change;
  change.uid = uid;
  change.gid = gid;
  return tree.SetAttributes(path, change);
}

// Also removes ACLs that the file inherited: the final mode would put their entries into effect.
Status SetAcls(Tree& tree, const std::string& path, const XattrMap& wanted) {
  const std::string no_entries("\x02\0\0\0", 4);  // the header of linux/posix_acl_xattr.h
  CAIRN_ASSIGN_OR_RETURN(const XattrMap present, tree.Xattrs(path, false));
  for (const auto& [name, value] : present) {
    if (IsAclName(name) && !wanted.contains(name))
      CAIRN_RETURN_IF_ERROR(tree.SetXattr(path, name, no_entries));
  }
  for (const auto& [name, value] : wanted) {
    if (IsAclName(name)) CAIRN_RETURN_IF_ERROR(tree.SetXattr(path, name, value));
  }
  return Status::Ok();
}

// As with cp(1), a directory keeps these unless its source brings its own: a copy into a set-group-id
// directory stays shared.
uint32_t KeptSpecialBits(const client::Attributes& attr) {
  return attr.type == client::FileType::kDirectory ? attr.mode & 07000 : 0;
}

// False: not permitted.
Result<bool> PreserveOwners(Tree& tree, const std::string& path, const client::Attributes& wanted,
                            Preserve what) {
  if (!what.owner) return true;
  CAIRN_ASSIGN_OR_RETURN(const Info present, tree.Stat(path, false));
  if (SameOwners(present.attr, wanted)) return true;
  const bool is_link = wanted.type == client::FileType::kSymlink;
  // The new group must not have the rights of the old one, even for a moment.
  if (what.mode && !is_link && (present.attr.mode & 0077) != 0)
    CAIRN_RETURN_IF_ERROR(SetMode(tree, path, (present.attr.mode & 0700) | KeptSpecialBits(present.attr)));
  const Status status = SetOwners(tree, path, wanted.uid, wanted.gid);
  if (status.ok()) return true;
  if (!IsRefusal(status)) return status;
  if (!is_link && present.attr.gid != wanted.gid) {
    const Status group = SetOwners(tree, path, std::nullopt, wanted.gid);
    if (!group.ok() && !IsRefusal(group)) return group;
  }
  return false;
}

}  // namespace

Status SetMode(Tree& tree, const std::string& path, uint32_t mode) {
  client::SetAttributes change;
  change.mode = mode;
  return tree.SetAttributes(path, change);
}

// A new owner clears capabilities and set-id bits, and the mode may forbid setting attributes: hence the
// order.
Status PreserveMetadata(Tree& from, const std::string& source, const client::Attributes& attr, Tree& to,
                        const std::string& copy, Preserve what) {
  client::SetAttributes times;
  times.atime = attr.atime;
  times.mtime = attr.mtime;
  if (what.times) CAIRN_RETURN_IF_ERROR(to.SetAttributes(copy, times));
  CAIRN_ASSIGN_OR_RETURN(const bool has_owners, PreserveOwners(to, copy, attr, what));
  const bool is_link = attr.type == client::FileType::kSymlink;
  if (is_link) what.mode = false;
  if (!what.mode && !what.xattrs) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const XattrMap xattrs, from.Xattrs(source, !is_link));
  for (const auto& [name, value] : xattrs) {
    if (!what.xattrs || IsAclName(name)) continue;
    const Status status = to.SetXattr(copy, name, value);
    if (!status.ok() && !IsRefusal(status) && name.starts_with("user.")) return status;
  }
  if (!what.mode) return Status::Ok();
  if (const Status acls = SetAcls(to, copy, xattrs); !acls.ok() && !IsRefusal(acls)) return acls;
  if (has_owners && (attr.mode & 07000) != 0) return SetMode(to, copy, attr.mode);
  CAIRN_ASSIGN_OR_RETURN(const Info present, to.Stat(copy, false));
  return SetMode(to, copy, (attr.mode & 0777) | KeptSpecialBits(present.attr));
}

Status ImitateMetadata(Tree& tree, const std::string& original, const std::string& replacement) {
  CAIRN_ASSIGN_OR_RETURN(const Info old, tree.Stat(original, false));
  // The file system decides which set-id bits survive a write, and hides the attributes of an unreadable
  // file.
  if (geteuid() != 0 && (old.attr.mode & (S_ISUID | S_ISGID | S_IRUSR)) != S_IRUSR)
    return {StatusCode::kNotPermitted, tree.Name(original) + ": its attributes cannot be reproduced"};
  CAIRN_ASSIGN_OR_RETURN(const Info fresh, tree.Stat(replacement, false));
  if (!SameOwners(old.attr, fresh.attr))
    CAIRN_RETURN_IF_ERROR(SetOwners(tree, replacement, old.attr.uid, old.attr.gid));
  CAIRN_ASSIGN_OR_RETURN(const XattrMap xattrs, tree.Xattrs(original, false));
  for (const auto& [name, value] : xattrs) {
    if (!IsAclName(name) && !EndsWithWrite(name))
      CAIRN_RETURN_IF_ERROR(tree.SetXattr(replacement, name, value));
  }
  CAIRN_RETURN_IF_ERROR(SetAcls(tree, replacement, xattrs));
  return SetMode(tree, replacement, old.attr.mode);
}

}  // namespace cairn::cli
