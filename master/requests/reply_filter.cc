#include "master/requests/reply_filter.h"

#include <algorithm>
#include <set>

#include "master/state/queries.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

bool SeesAllVolumes(const Rights& rights) {
  return rights.admin >= proto::ADMIN_VIEW || rights.all_volumes != proto::ACCESS_NONE;
}

bool OnlyPassesRoot(const Rights& rights) {
  return !SeesAllVolumes(rights) && rights.To(0) == proto::ACCESS_NONE;
}

template <typename Entries>
void EraseInvisible(const InodeAccess& access, Entries* entries) {
  const auto hidden = [&](const auto& entry) { return !access.CheckVolume(entry.inode(), Need::kSee).ok(); };
  entries->erase(std::remove_if(entries->begin(), entries->end(), hidden), entries->end());
}

// The numbers of the entries of `/` that are the session's volumes.
std::set<uint64_t> OwnVolumeEntries(const InodeAccess& access) {
  std::set<uint64_t> entries;
  for (const auto& [volume, granted] : access.session.rights.volumes) {
    const auto record = InodeRecordOf(access.meta, InodeId(volume));
    const auto dentry = record ? LoadDentry(access.meta, kRootInode, record->name()) : std::nullopt;
    if (dentry) entries.insert(dentry->entry());
  }
  return entries;
}

void HideRootContents(const Rights& rights, proto::Attr* attr) {
  if (attr->inode() != kRootInode.value() || !OnlyPassesRoot(rights)) return;
  attr->set_size(rights.volumes.size());
  attr->set_nlink(static_cast<uint32_t>(2 + rights.volumes.size()));
  attr->clear_has_xattrs();
}

}  // namespace

Result<proto::EntryResult> LookupVisible(const InodeAccess& access, const proto::LookupOp& op,
                                         const proto::Credentials& caller) {
  Result<proto::EntryResult> entry = Lookup(access.meta, op, caller);
  if (!entry.ok() || access.CheckVolume(entry->attr().inode(), Need::kSee).ok()) return entry;
  return Status(StatusCode::kNotFound, "no entry '" + op.name() + "'");
}

Result<proto::ReadDirResult> ReadDirVisible(const InodeAccess& access, proto::ReadDirOp op,
                                            const proto::Credentials& caller) {
  const Rights& rights = access.session.rights;
  if (op.inode() != kRootInode.value() || SeesAllVolumes(rights)) return ReadDir(access.meta, op, caller);
  if (OnlyPassesRoot(rights)) {  // skips the root volume's files, which may be millions
    const std::set<uint64_t> own = OwnVolumeEntries(access);
    const auto next = own.upper_bound(op.cursor());
    op.set_cursor(next == own.end() ? UINT64_MAX : *next - 1);
  }
  while (true) {  // clients take an empty page for the end
    CAIRN_ASSIGN_OR_RETURN(proto::ReadDirResult page, ReadDir(access.meta, op, caller));
    if (page.entries().empty()) return page;
    op.set_cursor(page.entries().rbegin()->cursor());
    EraseInvisible(access, page.mutable_entries());
    if (page.end() || !page.entries().empty()) return page;
  }
}

void FilterReply(const InodeAccess& access, proto::Reply* reply) {
  const Rights& rights = access.session.rights;
  if (Unrestricted(rights)) return;
  const auto withhold = [&](uint64_t inode, auto* layout) {
    if (!layout->empty() && !access.Check(inode, Need::kOpen).ok()) layout->Clear();
  };
  if (reply->has_entry()) {
    withhold(reply->entry().attr().inode(), reply->mutable_entry()->mutable_layout());
    HideRootContents(rights, reply->mutable_entry()->mutable_attr());
  } else if (reply->has_read_dir()) {
    for (proto::DirEntry& entry : *reply->mutable_read_dir()->mutable_entries())
      withhold(entry.inode(), entry.mutable_layout());
  } else if (reply->has_trash_list()) {
    EraseInvisible(access, reply->mutable_trash_list()->mutable_entries());
  } else if (reply->has_stat_fs() && !SeesAllVolumes(rights)) {
    reply->mutable_stat_fs()->clear_trash_bytes();
  } else if (reply->layout().has_attr()) {  // a layout without attributes goes only to the file's writer
    withhold(reply->layout().attr().inode(), reply->mutable_layout()->mutable_chunks());
  }
}

}  // namespace cairn::master
