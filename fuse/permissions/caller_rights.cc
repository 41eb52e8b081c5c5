#include "fuse/permissions/caller_rights.h"

#include <sys/stat.h>

#include <vector>

#include "client/permission.h"
#include "common/capabilities.h"

namespace cairn::fuse {

Result<bool> CallerRights::Establish(Targets targets) {
  if (caller_.uid == 0 || !fs_.ids().HonoursCapabilities(caller_)) return false;
  const size_t grants_before = caller_.grants.size();
  std::vector<client::Attributes> attrs;
  bool current = true;  // all or nothing, since a grant covers every inode with the same owner and group
  for (const Target& target : targets) {
    CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, fs_.client().GetAttr(caller_, target.inode));
    current = current && KernelIsCurrent(entry.attr);
    attrs.push_back(entry.attr);
  }
  auto attr = attrs.begin();
  for (const Target& target : targets) {
    Grant(*attr, current ? target.needs : target.needs & Over(*attr));
    if (target.removed != nullptr) CAIRN_RETURN_IF_ERROR(EstablishForEntry(*attr, target.removed, current));
    ++attr;
  }
  return caller_.grants.size() > grants_before;
}

Status CallerRights::EstablishForEntry(const client::Attributes& directory, const char* name,
                                       bool kernel_is_current) {
  const auto entry = fs_.client().Lookup(caller_, directory.inode, name);
  if (entry.code() == StatusCode::kNotFound) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(entry.status());
  const client::Attributes& attr = entry->attr;
  const bool current = kernel_is_current && KernelIsCurrent(attr);
  // Moving a directory rewrites its "..".
  if (attr.type == client::FileType::kDirectory)
    Grant(attr, current ? kCapDacOverride : kCapDacOverride & Over(attr));
  if ((directory.mode & S_ISVTX) == 0) return Status::Ok();
  // The request does not say which inode the kernel found under the name, and another mount may have just put
  // this one there. So the kernel is believed only for overlayfs and the like, whose rights /proc cannot
  // show.
  const bool whiteout = attr.type == client::FileType::kCharDevice && attr.rdev == 0;
  Grant(attr, current && (whiteout || Overridden()) ? kCapFowner : kCapFowner & Over(attr));
  return Status::Ok();
}

void CallerRights::Set(uint32_t capability, bool held) {
  if (!fs_.ids().HonoursCapabilities(caller_)) return;
  const uint32_t before = client::CapabilitiesOf(caller_);
  const uint32_t after = held ? before | capability : before & ~capability;
  if (after != before) caller_.capabilities = after;
}

uint32_t CallerRights::Everywhere() {
  const client::ThreadCredentials* thread = Thread();
  return thread != nullptr ? thread->Everywhere() : DefaultCapabilities(caller_.uid);
}

uint32_t CallerRights::Over(const client::Attributes& attr) {
  const client::ThreadCredentials* thread = Thread();
  const auto uid = fs_.ids().users().ToLocal(attr.uid);
  const auto gid = fs_.ids().groups().ToLocal(attr.gid);
  return thread != nullptr && uid && gid ? thread->Over(*uid, *gid) : DefaultCapabilities(caller_.uid);
}

void CallerRights::EstablishFsetid(const client::Attributes& attr) {
  Set(kCapFsetid, false);
  Grant(attr, Over(attr) & kCapFsetid);
}

bool CallerRights::KernelIsCurrent(const client::Attributes& attr) const {
  return fs_.ids().ShownFaithfully(attr) && fs_.counts().Shown(fs_.ToIno(attr.inode)).Current(attr);
}

const client::ThreadCredentials* CallerRights::Thread() {
  if (!thread_read_ && fs_.ids().HonoursCapabilities(caller_))
    thread_ = client::ReadThreadCredentials(caller_.pid);
  thread_read_ = true;
  return thread_ && fs_.ids().users().ToCluster(thread_->fsuid) == caller_.uid ? &*thread_ : nullptr;
}

void CallerRights::Grant(const client::Attributes& attr, uint32_t capabilities) {
  if (capabilities != 0)
    caller_.grants.push_back({.uid = attr.uid, .gid = attr.gid, .capabilities = capabilities});
}

}  // namespace cairn::fuse
