#include "cli/rsync/exact_metadata.h"

#include <unistd.h>

#include "cli/copy/metadata.h"

namespace cairn::cli {
namespace {

bool RunsAsRoot() {
  static const bool root = geteuid() == 0;
  return root;
}

Result<XattrMap> CopiedXattrs(Tree& tree, const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(XattrMap all, tree.Xattrs(path, false));
  std::erase_if(all, [](const auto& each) {
    const std::string& name = each.first;
    return !name.starts_with("system.posix_acl_") &&
           (RunsAsRoot() ? name.starts_with("system.") : !name.starts_with("user."));
  });
  return all;
}

client::SetAttributes OwnersToSet(const client::Attributes& wanted, const client::Attributes& present) {
  client::SetAttributes change;
  if (wanted.uid != present.uid && RunsAsRoot()) change.uid = wanted.uid;
  if (wanted.gid != present.gid && (RunsAsRoot() || wanted.gid == getegid() || group_member(wanted.gid) != 0))
    change.gid = wanted.gid;
  return change;
}

Status EqualizeXattrs(Tree& to, const std::string& path, const XattrMap& wanted, const XattrMap& present) {
  for (const auto& [name, value] : present) {
    if (!wanted.contains(name)) CAIRN_RETURN_IF_ERROR(to.RemoveXattr(path, name));
  }
  // Backwards, so that `user.` is set before an ACL can forbid that.
  for (auto it = wanted.rbegin(); it != wanted.rend(); ++it)
    CAIRN_RETURN_IF_ERROR(to.SetXattr(path, it->first, it->second));
  return Status::Ok();
}

}  // namespace

Result<bool> MetadataDiffers(Tree& from, Tree& to, const CopyTask& task, const client::Attributes& present) {
  const client::Attributes& wanted = task.info.attr;
  const client::SetAttributes owners = OwnersToSet(wanted, present);
  if (owners.uid || owners.gid || wanted.mtime != present.mtime ||
      (wanted.mode != present.mode && wanted.type != client::FileType::kSymlink))
    return true;
  CAIRN_ASSIGN_OR_RETURN(const XattrMap of_source, CopiedXattrs(from, task.source));
  CAIRN_ASSIGN_OR_RETURN(const XattrMap of_copy, CopiedXattrs(to, task.destination));
  return of_source != of_copy;
}

// A new owner clears capabilities and set-id bits, and an ACL changes the mode: hence the order.
Status EqualizeMetadata(Tree& from, Tree& to, const CopyTask& task) {
  const client::Attributes& wanted = task.info.attr;
  const std::string& path = task.destination;
  const bool has_mode = wanted.type != client::FileType::kSymlink;
  CAIRN_ASSIGN_OR_RETURN(const Info present, to.Stat(path, false));
  const client::SetAttributes owners = OwnersToSet(wanted, present.attr);
  if (owners.uid || owners.gid) CAIRN_RETURN_IF_ERROR(to.SetAttributes(path, owners));
  CAIRN_ASSIGN_OR_RETURN(const XattrMap of_source, CopiedXattrs(from, task.source));
  CAIRN_ASSIGN_OR_RETURN(const XattrMap of_copy, CopiedXattrs(to, path));
  if (of_source != of_copy) {
    if (has_mode && !RunsAsRoot()) CAIRN_RETURN_IF_ERROR(SetMode(to, path, present.attr.mode | 0200));
    CAIRN_RETURN_IF_ERROR(EqualizeXattrs(to, path, of_source, of_copy));
  }
  client::SetAttributes change;
  if (has_mode && (owners.uid || owners.gid || of_source != of_copy || wanted.mode != present.attr.mode))
    change.mode = wanted.mode;
  if (wanted.mtime != present.attr.mtime) {
    change.atime = present.attr.atime;
    change.mtime = wanted.mtime;
  }
  return change.mode || change.mtime ? to.SetAttributes(path, change) : Status::Ok();
}

}  // namespace cairn::cli
