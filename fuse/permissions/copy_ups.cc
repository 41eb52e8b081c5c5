#include "fuse/permissions/copy_ups.h"

#include "fuse/permissions/checked_client.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {

void CopyUps::NoteCreated(InodeId directory, std::string_view name, const client::Attributes& attr) {
  if (attr.type != client::FileType::kRegular || attr.mode != 0) return;
  if (!name.starts_with('#') || name.find_last_not_of("0123456789abcdef") != 0) return;
  const MutexLock lock(mu_);
  candidates_.Put(attr.inode, {directory, std::string(name)});
  if (candidates_.size() > kMaxCandidates) candidates_.PopOldest();
}

bool CopyUps::InProgress(const client::Caller& caller, InodeId inode, bool last_step) {
  Place place;
  {
    const MutexLock lock(mu_);
    const Place* known = candidates_.Peek(inode);
    if (known == nullptr) return false;
    place = *known;
    if (last_step) candidates_.Erase(inode);
  }
  const auto directory = fs_.client().GetAttr(caller, place.directory);
  if (!directory.ok() || (directory->attr.mode & 0777) != 0) return false;
  const auto entry = CheckedClient(fs_).Lookup(caller, place.directory, place.name.c_str());
  // Otherwise root's `chown -R` would turn a user's look-alike into a set-user-id program of the new owner.
  const bool callers_own = entry.ok() && entry->attr.uid == caller.uid;
  return callers_own && entry->attr.inode == inode && entry->attr.nlink == 1;
}

Result<client::Entry> CopyUps::SetAttr(const client::Caller& caller, InodeId inode,
                                       const client::SetAttributes& change) {
  CheckedClient checked(fs_);
  // The size is set after the extended attributes were copied, and would clear the capabilities too.
  const bool sets_owner = change.uid && change.gid;
  if (!(sets_owner || change.size) || !InProgress(caller, inode, sets_owner))
    return checked.SetAttr(caller, inode, change);
  CAIRN_ASSIGN_OR_RETURN(const client::Entry before, fs_.client().GetAttr(caller, inode));
  const auto capability = checked.GetXattr(caller, inode, client::kCapability);
  if (!capability.ok() && capability.code() != StatusCode::kNoAttribute) return capability.status();
  CAIRN_ASSIGN_OR_RETURN(client::Entry after, checked.SetAttr(caller, inode, change));
  if (capability.ok())
    CAIRN_RETURN_IF_ERROR(checked.SetXattr(caller, inode, client::kCapability, *capability, 0));
  if (!sets_owner || after.attr.mode == before.attr.mode) return after;
  return checked.SetAttr(caller, inode, {.mode = before.attr.mode});
}

void CopyUps::Export(proto::KernelHandover* record) {
  const MutexLock lock(mu_);
  for (const auto& [inode, place] : candidates_) {
    proto::KernelHandover::CopyUp* copy = record->add_copy_ups();
    copy->set_inode(inode.value());
    copy->set_directory(place.directory.value());
    copy->set_name(place.name);
  }
}

void CopyUps::Import(const proto::KernelHandover& record) {
  const MutexLock lock(mu_);
  for (const auto& copy : record.copy_ups())
    candidates_.Put(InodeId(copy.inode()), {InodeId(copy.directory()), copy.name()});
}

}  // namespace cairn::fuse
