#include "fuse/permissions/checked_client.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <string_view>

#include "common/capabilities.h"
#include "fuse/permissions/caller_rights.h"
#include "fuse/privileges.h"

namespace cairn::fuse {
namespace {

constexpr uint32_t kAccessCaps = kCapDacOverride | kCapDacReadSearch;
constexpr uint32_t kSetAttrCaps = kCapDacOverride | kCapFowner | kCapChown | kCapFsetid;
constexpr uint32_t kXattrCaps = kCapDacOverride | kCapFowner | kCapSetfcap | kCapSysAdmin;

bool IsRefusal(StatusCode code) {
  return code == StatusCode::kAccessDenied || code == StatusCode::kNotPermitted;
}

bool IsTrustedXattr(std::string_view name) { return name.starts_with("trusted."); }

// `call` takes the caller, and must change nothing when it is refused.
template <typename Call>
auto WithRights(CallerRights rights, CallerRights::Targets targets, const Call& call)
    -> decltype(call(rights.caller())) {
  auto result = call(rights.caller());
  if (!IsRefusal(result.code())) return result;
  CAIRN_ASSIGN_OR_RETURN(const bool more, rights.Establish(targets));
  if (!more) return result;
  return call(rights.caller());
}

// A new file keeps its set-group-id bit in a directory of a foreign group only with CAP_FSETID.
Result<CallerRights> CreatorRights(FileSystem& fs, const client::Caller& caller, InodeId parent,
                                   uint32_t mode) {
  CallerRights rights(fs, caller);
  if ((mode & S_ISGID) != 0) {
    CAIRN_ASSIGN_OR_RETURN(const client::Entry directory, fs.client().GetAttr(caller, parent));
    rights.EstablishFsetid(directory.attr);
  }
  return rights;
}

template <typename Call>
Status ChangeXattr(FileSystem& fs, const client::Caller& caller, InodeId inode, const std::string& name,
                   const Call& call) {
  if (name != "system.posix_acl_access") return WithRights({fs, caller}, {{inode, kXattrCaps}}, call);
  CallerRights rights(fs, caller);
  CAIRN_ASSIGN_OR_RETURN(const client::Entry before, fs.client().GetAttr(caller, inode));
  if ((before.attr.mode & S_ISGID) != 0) rights.EstablishFsetid(before.attr);
  const bool current = rights.KernelIsCurrent(before.attr);
  CAIRN_RETURN_IF_ERROR(WithRights(rights, {{inode, kCapFowner}}, call));
  // The mode follows the ACL. The kernel made this change itself, so it is no reason for doubt.
  const auto after = fs.client().GetAttr(caller, inode);
  if (current && after.ok() && after->attr.uid == before.attr.uid && after->attr.gid == before.attr.gid)
    fs.counts().ReplaceShown(fs.ToIno(inode), after->attr);
  return Status::Ok();
}

// Overlayfs writes with its mounter's rights, so the kernel does not ask for a user's write to clear the
// set-id bits. The only sign is a setattr before the write, which fuse_setattr has emptied. The bits must go
// in that reply, from which overlayfs copies the mode. A truncation has no sign but its sender.
Result<bool> AnnouncesUnprivilegedWrite(FileSystem& fs, const client::Caller& caller, InodeId inode,
                                        const client::SetAttributes& change) {
  const bool sets_times = change.atime || change.mtime || change.atime_now || change.mtime_now;
  if (change.kill_priv || change.mode || change.uid || change.gid || (sets_times && !change.size))
    return false;
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, fs.client().GetAttr(caller, inode));
  if (entry.attr.type != client::FileType::kRegular || !HasSetId(entry.attr.mode)) return false;
  const auto sender = client::ReadThreadCredentials(caller.pid);
  if (sender && (sender->Everywhere() & kCapFsetid) != 0) return false;
  if (change.size) return sender.has_value();
  // Anybody can send an empty setattr, with chown(-1, -1).
  return caller.uid == entry.attr.uid || fs.client().Access(caller, inode, W_OK).ok();
}

}  // namespace

Result<client::Entry> CheckedClient::Lookup(const Caller& caller, InodeId parent, const char* name) {
  return WithRights({fs_, caller}, {{parent, kAccessCaps}},
                    [&](const Caller& as) { return client_.Lookup(as, parent, name); });
}

Result<client::Entry> CheckedClient::LookupAndHold(const Caller& caller, InodeId parent, const char* name) {
  return WithRights({fs_, caller}, {{parent, kAccessCaps}},
                    [&](const Caller& as) { return fs_.retried_paths().LookupAndHold(as, parent, name); });
}

Result<client::Created> CheckedClient::Create(const Caller& caller, InodeId parent, const char* name,
                                              client::CreateMode mode, client::OpenFlags flags) {
  CAIRN_ASSIGN_OR_RETURN(const CallerRights rights, CreatorRights(fs_, caller, parent, mode.mode));
  auto created = WithRights(rights, {{parent, kAccessCaps}}, [&](const Caller& as) {
    return client_.Create(as, parent, name, {.mode = mode.mode, .exclusive = true}, flags);
  });
  if (created.code() != StatusCode::kAlreadyExists || mode.exclusive) return created;
  // Another mount created the file after the kernel's lookup, so the kernel has checked only the directory.
  CallerRights unchecked(fs_, caller);
  unchecked.Set(kAllFileCaps & ~unchecked.Everywhere(), false);
  auto opened = client_.Create(unchecked.caller(), parent, name, mode, flags);
  if (IsRefusal(opened.code())) return created;
  return opened;
}

Result<client::Handle> CheckedClient::Open(const Caller& caller, InodeId inode, client::OpenFlags flags) {
  CallerRights rights(fs_, caller);
  bool drops_set_id = false;
  if (flags.truncate) {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, client_.GetAttr(caller, inode));
    if (HasSetId(entry.attr.mode)) {
      drops_set_id = (rights.Everywhere() & kCapFsetid) == 0;
      rights.Set(kCapFsetid, !drops_set_id);
    }
  }
  auto handle = WithRights(rights, {{inode, kAccessCaps}},
                           [&](const Caller& as) { return client_.Open(as, inode, flags); });
  if (!handle.ok() || !drops_set_id) return handle;
  // The master does not hear of the truncation of an empty file under a lease.
  const Status dropped = DropPrivileges(fs_, caller, inode, /*set_id=*/true);
  fs_.kernel_cache().InvalidateInode(inode, /*data=*/false);
  if (dropped.ok()) return handle;
  (void)client_.Close(*handle);  // nothing was written
  return dropped;
}

Result<client::Entry> CheckedClient::SetAttr(const Caller& caller, InodeId inode,
                                             client::SetAttributes change) {
  CallerRights rights(fs_, caller);
  CAIRN_ASSIGN_OR_RETURN(const bool unprivileged, AnnouncesUnprivilegedWrite(fs_, caller, inode, change));
  change.kill_priv |= unprivileged;
  if (change.size) {
    CAIRN_RETURN_IF_ERROR(DropPrivileges(fs_, caller, inode, change.kill_priv));
    // Kernels before Linux 5.11 never set kill_priv.
    if (!change.kill_priv && caller.uid != 0) rights.Set(kCapFsetid, (rights.Everywhere() & kCapFsetid) != 0);
  }
  if (change.size || change.uid || change.gid)
    change.kill_priv = false;  // a new owner clears them in any case
  // The kernel has removed this bit unless the sender may set it. The master would remove it without an
  // error.
  if ((change.mode.value_or(0) & S_ISGID) != 0)
    CAIRN_RETURN_IF_ERROR(rights.Establish({{inode, kCapFsetid}}).status());
  const uint32_t needs = change.size ? kSetAttrCaps & ~kCapFsetid : kSetAttrCaps;
  auto entry = WithRights(rights, {{inode, needs}},
                          [&](const Caller& as) { return client_.SetAttr(as, inode, change); });
  if (IsRefusal(entry.code()) && RecognizeKillPriv(fs_, caller, inode, change))
    return client_.SetAttr(caller, inode, change);
  // The kernel always takes the attributes in this reply. An empty change does not count: anybody may send
  // one.
  if (entry.ok() && (change.mode || change.uid || change.gid || change.mtime || change.mtime_now))
    fs_.counts().ReplaceShown(fs_.ToIno(inode), entry->attr);
  return entry;
}

Result<client::Entry> CheckedClient::Mkdir(const Caller& caller, InodeId parent, const char* name,
                                           uint32_t mode) {
  return WithRights({fs_, caller}, {{parent, kAccessCaps}},
                    [&](const Caller& as) { return client_.Mkdir(as, parent, name, mode); });
}

Result<client::Entry> CheckedClient::Mknod(const Caller& caller, InodeId parent, const char* name,
                                           client::FileType type, uint32_t mode, uint64_t rdev) {
  CAIRN_ASSIGN_OR_RETURN(CallerRights rights, CreatorRights(fs_, caller, parent, mode));
  if (type == client::FileType::kCharDevice || type == client::FileType::kBlockDevice)
    rights.Set(kCapMknod, true);
  return WithRights(rights, {{parent, kAccessCaps}},
                    [&](const Caller& as) { return client_.Mknod(as, parent, name, type, mode, rdev); });
}

Result<client::Entry> CheckedClient::Symlink(const Caller& caller, InodeId parent, const char* name,
                                             const char* target) {
  return WithRights({fs_, caller}, {{parent, kAccessCaps}},
                    [&](const Caller& as) { return client_.Symlink(as, parent, name, target); });
}

Result<client::Entry> CheckedClient::Link(const Caller& caller, InodeId inode, InodeId new_parent,
                                          const char* new_name) {
  return WithRights({fs_, caller}, {{new_parent, kAccessCaps}},
                    [&](const Caller& as) { return client_.Link(as, inode, new_parent, new_name); });
}

Status CheckedClient::Unlink(const Caller& caller, InodeId parent, const char* name) {
  return WithRights({fs_, caller}, {{parent, kAccessCaps, name}},
                    [&](const Caller& as) { return client_.Unlink(as, parent, name); });
}

Status CheckedClient::Rmdir(const Caller& caller, InodeId parent, const char* name) {
  return WithRights({fs_, caller}, {{parent, kAccessCaps, name}},
                    [&](const Caller& as) { return client_.Rmdir(as, parent, name); });
}

Status CheckedClient::Rename(const Caller& caller, InodeId parent, const char* name, InodeId new_parent,
                             const char* new_name, uint32_t flags) {
  return WithRights(
      {fs_, caller}, {{parent, kAccessCaps, name}, {new_parent, kAccessCaps, new_name}},
      [&](const Caller& as) { return client_.Rename(as, parent, name, new_parent, new_name, flags); });
}

Result<std::string> CheckedClient::GetXattr(const Caller& caller, InodeId inode, const std::string& name) {
  CallerRights rights(fs_, caller);
  if (IsTrustedXattr(name)) rights.Set(kCapSysAdmin, true);
  return WithRights(rights, {{inode, kAccessCaps}},
                    [&](const Caller& as) { return client_.GetXattr(as, inode, name); });
}

Result<std::vector<std::string>> CheckedClient::ListXattr(const Caller& caller, InodeId inode) {
  // The kernel does not filter the list. Asking for all names spares reading /proc when none is trusted.
  CallerRights rights(fs_, caller);
  rights.Set(kCapSysAdmin, true);
  CAIRN_ASSIGN_OR_RETURN(std::vector<std::string> names, client_.ListXattr(rights.caller(), inode));
  if (std::ranges::any_of(names, IsTrustedXattr) && (rights.Everywhere() & kCapSysAdmin) == 0)
    std::erase_if(names, IsTrustedXattr);
  return names;
}

Status CheckedClient::SetXattr(const Caller& caller, InodeId inode, const std::string& name,
                               const std::string& value, uint32_t flags) {
  return ChangeXattr(fs_, caller, inode, name,
                     [&](const Caller& as) { return client_.SetXattr(as, inode, name, value, flags); });
}

Status CheckedClient::RemoveXattr(const Caller& caller, InodeId inode, const std::string& name) {
  if (name == client::kCapability) return DropFileCapabilities(fs_, caller, inode);
  return ChangeXattr(fs_, caller, inode, name,
                     [&](const Caller& as) { return client_.RemoveXattr(as, inode, name); });
}

}  // namespace cairn::fuse
