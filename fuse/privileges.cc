#include "fuse/privileges.h"

#include <sys/stat.h>

#include <string>

#include "common/capabilities.h"
#include "fuse/permissions/caller_rights.h"

namespace cairn::fuse {
namespace {

uint32_t SetIdBits(uint32_t mode) { return mode & ((mode & S_IXGRP) != 0 ? S_ISUID | S_ISGID : S_ISUID); }

Status KillPrivileges(FileSystem& fs, const client::Caller& caller, InodeId inode) {
  client::SetAttributes change;
  change.kill_priv = true;
  return fs.client().SetAttr(caller, inode, change).status();
}

}  // namespace

bool HasSetId(uint32_t mode) { return SetIdBits(mode) != 0; }

Status DropFileCapabilities(FileSystem& fs, const client::Caller& caller, InodeId inode) {
  CallerRights rights(fs, caller);
  rights.Set(kCapSetfcap, true);
  Status removed = fs.client().RemoveXattr(rights.caller(), inode, client::kCapability);
  if (removed.code() != StatusCode::kNotPermitted || caller.uid == 0) return removed;
  return KillPrivileges(fs, caller, inode);  // where capabilities do not count
}

Status DropPrivileges(FileSystem& fs, const client::Caller& caller, InodeId inode) {
  CAIRN_RETURN_IF_ERROR(DropPrivileges(fs, caller, inode, /*set_id=*/false));
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, fs.client().GetAttr(caller, inode));
  if (!HasSetId(entry.attr.mode) || (CallerRights(fs, caller).Everywhere() & kCapFsetid) != 0) return Status::Ok();
  return DropPrivileges(fs, caller, inode, /*set_id=*/true);
}

Status DropPrivileges(FileSystem& fs, const client::Caller& caller, InodeId inode, bool set_id) {
  static const std::string name = client::kCapability;  // asked for with each write
  const bool capable = fs.client().GetXattr(caller, inode, name).ok();  // first: it takes the lease that the write needs
  bool drops = false;
  if (set_id) {
    CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, fs.client().GetAttr(caller, inode));
    drops = HasSetId(entry.attr.mode);
  }
  if (!drops && !capable) return Status::Ok();
  Status dropped = drops ? KillPrivileges(fs, caller, inode) : DropFileCapabilities(fs, caller, inode);
  if (dropped.code() == StatusCode::kNoAttribute) dropped = Status::Ok();  // another write did it
  fs.kernel_cache().InvalidateInode(inode, /*data=*/false);  // it believes in the mode until then
  return dropped;
}

bool RecognizeKillPriv(FileSystem& fs, const client::Caller& caller, InodeId inode, client::SetAttributes& change) {
  if (!change.mode || change.uid || change.gid || caller.uid == 0) return false;
  const auto entry = fs.client().GetAttr(caller, inode);
  if (!entry.ok() || !HasSetId(entry->attr.mode)) return false;
  if (*change.mode != (entry->attr.mode & ~SetIdBits(entry->attr.mode))) return false;
  change.mode.reset();
  change.kill_priv = true;
  return true;
}

}  // namespace cairn::fuse
