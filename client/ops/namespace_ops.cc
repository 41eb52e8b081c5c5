#include "client/ops/namespace_ops.h"

#include <cstdio>  // RENAME_NOREPLACE
#include <utility>

#include "client/files/open_file.h"
#include "client/session/convert.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

constexpr uint64_t kNoInode = UINT64_MAX;  // UnlinkOp.checked_inode: the name led to none
constexpr int kRemovalAttempts = 8;

}  // namespace

NamespaceOps::NamespaceOps(LeaseCache* cache, MasterCalls* master, WrittenFileSet* written,
                           OpenFileTable* files, AttributeReader* attributes, LookupOps* lookups,
                           RemovedInodes* removed, RenameSync* rename_sync)
    : cache_(cache),
      master_(master),
      written_(written),
      files_(files),
      attributes_(attributes),
      lookups_(lookups),
      removed_(removed),
      rename_sync_(rename_sync) {}

Result<Entry> NamespaceOps::Mkdir(const Caller& caller, InodeId parent, const std::string& name,
                                  uint32_t mode) {
  proto::Request request;
  proto::MkdirOp* op = request.mutable_mkdir();
  op->set_parent(parent.value());
  op->set_name(name);
  op->set_mode(mode);
  return MakeEntry(caller, std::move(request), parent, name);
}

Result<Entry> NamespaceOps::Mknod(const Caller& caller, InodeId parent, const std::string& name,
                                  FileType type, uint32_t mode, uint64_t rdev) {
  proto::Request request;
  proto::MknodOp* op = request.mutable_mknod();
  op->set_parent(parent.value());
  op->set_name(name);
  op->set_mode(mode);
  op->set_type(ToProto(type));
  op->set_rdev(rdev);
  return MakeEntry(caller, std::move(request), parent, name);
}

Result<Entry> NamespaceOps::Symlink(const Caller& caller, InodeId parent, const std::string& name,
                                    const std::string& target) {
  proto::Request request;
  proto::SymlinkOp* op = request.mutable_symlink();
  op->set_parent(parent.value());
  op->set_name(name);
  op->set_target(target);
  return MakeEntry(caller, std::move(request), parent, name);
}

Result<Entry> NamespaceOps::Link(const Caller& caller, InodeId inode, InodeId new_parent,
                                 const std::string& new_name) {
  proto::Request request;
  proto::LinkOp* op = request.mutable_link();
  op->set_inode(inode.value());
  op->set_new_parent(new_parent.value());
  op->set_new_name(new_name);
  return MakeEntry(caller, std::move(request), new_parent, new_name);
}

Status NamespaceOps::Unlink(const Caller& caller, InodeId parent, const std::string& name) {
  return RemoveName(caller, parent, name, /*before_replacing=*/nullptr,
                    [&](InodeId checked, bool open_here) {
                      proto::Request request;
                      proto::UnlinkOp* op = request.mutable_unlink();
                      op->set_parent(parent.value());
                      op->set_name(name);
                      op->set_open_here(open_here);
                      op->set_checked_inode(checked.value());
                      return request;
                    })
      .status();
}

Status NamespaceOps::Rmdir(const Caller& caller, InodeId parent, const std::string& name) {
  proto::Request request;
  proto::RmdirOp* op = request.mutable_rmdir();
  op->set_parent(parent.value());
  op->set_name(name);
  const auto reply = master_->CallAs(caller, std::move(request));
  if (reply.ok()) removed_->Add(FromProto(reply->remove().inode_attr()));
  return reply.status();
}

Status NamespaceOps::Rename(const Caller& caller, InodeId parent, const std::string& name, InodeId new_parent,
                            const std::string& new_name, uint32_t flags) {
  CAIRN_RETURN_IF_ERROR(CheckName(new_name));
  const auto request = [&](InodeId replaced, bool open_here) {
    proto::Request whole;
    proto::RenameOp* op = whole.mutable_rename();
    op->set_parent(parent.value());
    op->set_name(name);
    op->set_new_parent(new_parent.value());
    op->set_new_name(new_name);
    op->set_flags(flags);
    op->set_target_open_here(open_here);
    op->set_target_checked_inode(replaced.value());
    return whole;
  };
  Status synced;
  const auto sync = [&](InodeId directory, const std::string& source) {
    if (synced.ok()) synced = rename_sync_->SyncSource(caller, directory, source);
    return synced.code() == StatusCode::kInterrupted ? synced : Status::Ok();
  };
  if ((flags & RENAME_EXCHANGE) != 0) {
    CAIRN_RETURN_IF_ERROR(sync(parent, name));
    CAIRN_RETURN_IF_ERROR(sync(new_parent, new_name));
  }
  const auto sync_source = [&] { return sync(parent, name); };
  const Result<proto::Reply> reply = (flags & (RENAME_NOREPLACE | RENAME_EXCHANGE)) == 0
                                         ? RemoveName(caller, new_parent, new_name, sync_source, request)
                                         : master_->CallAs(caller, request(InodeId(), false));
  if (reply.ok() && !synced.ok()) rename_sync_->CountUnsynced(new_name, synced);
  return reply.status();
}

Result<Entry> NamespaceOps::MakeEntry(const Caller& caller, proto::Request request, InodeId parent,
                                      const std::string& name) {
  CAIRN_RETURN_IF_ERROR(CheckName(name));
  const uint64_t before = files_->lease_ends();
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request)));
  const InodeId inode(reply.entry().attr().inode());
  Entry entry = attributes_->EntryAfter(caller, inode, reply.entry().attr(), before);
  entry.entry_valid_ns = attributes_->ExposeName(parent, name, inode);
  return entry;
}

Result<proto::Reply> NamespaceOps::RemoveName(const Caller& caller, InodeId parent, const std::string& name,
                                              const std::function<Status()>& before_replacing,
                                              const RemovalRequest& request) {
  for (int attempt = 1;; ++attempt) {
    // The chunks survive if the file is open here. The request names the inode that was checked, because
    // another client may have replaced it.
    InodeId child(kNoInode);
    const LeaseCache::Name known =
        attempt == 1 ? cache_->FindName(parent, name, &child) : LeaseCache::Name::kUnknown;
    // The lookup is worth a round trip, except for the target of a rename, which is usually a new name.
    if (known == LeaseCache::Name::kUnknown && (attempt > 1 || !before_replacing)) {
      const auto found = lookups_->Lookup(caller, parent, name);
      child = found.ok() ? found->attr.inode : InodeId(kNoInode);
    }
    // If the name exists after all, the master refuses the first attempt.
    if (before_replacing && (child != InodeId(kNoInode) || attempt > 1))
      CAIRN_RETURN_IF_ERROR(before_replacing());
    // The master's reply lacks what was written here and is not committed yet.
    const Attributes cached = caller.from_kernel ? attributes_->EntryOf(child, nullptr).attr : Attributes();
    std::string target;  // for descriptors that were opened with O_PATH
    if (cached.type == FileType::kSymlink) {
      if (auto read = lookups_->ReadLink(caller, child); read.ok()) target = *std::move(read);
    }
    // The last attempt claims that the file is open, so the master keeps whichever inode has the name.
    const OpenFileTable::Leaving leaving =
        attempt == kRemovalAttempts ? OpenFileTable::Leaving() : files_->LeaveIfClosed(child);
    const bool open_here = !leaving;
    Result<proto::Reply> reply = master_->CallAs(caller, request(child, open_here));
    if (reply.code() == StatusCode::kFailedPrecondition && attempt < kRemovalAttempts) continue;
    if (reply.ok()) NameRemoved(reply->remove(), cached, target);
    return reply;
  }
}

void NamespaceOps::NameRemoved(const proto::RemoveResult& result, const Attributes& cached,
                               const std::string& target) {
  // Rename: the inode that was replaced; unlink: the inode that was removed.
  const proto::Attr& gone = result.has_replaced_attr() ? result.replaced_attr() : result.inode_attr();
  const bool directory = result.has_replaced_attr() && gone.type() == proto::DIRECTORY;
  if (gone.inode() == 0 || (gone.nlink() != 0 && !directory)) return;
  const InodeId inode(gone.inode());
  const bool same = cached.inode == inode;
  if (gone.type() != proto::REGULAR) return removed_->Add(FromProto(gone), same ? target : "");
  removed_->Add(same ? cached : FromProto(gone));
  FileRemoved(result);
}

void NamespaceOps::FileRemoved(const proto::RemoveResult& result) {
  const proto::Attr& gone = result.has_replaced_attr() ? result.replaced_attr() : result.inode_attr();
  const InodeId inode(gone.inode());
  if (gone.nlink() != 0) return;
  const FilePtr file = files_->Find(inode);
  if (result.orphaned()) {
    const OpenFileTable::Leaving leaving = files_->MarkOrphan(inode, file.get());
    if (!leaving) return;
    // Closed while the request was under way: nobody else will say so. (Nothing to do about an error: the
    // session's end says it too.)
    proto::Request request;
    request.mutable_close_orphans()->add_inodes(inode.value());
    (void)master_->CallSystem(std::move(request));
  }
  // What is in the trash may be wanted back, and what others have open is read: it is written back as for any
  // other file.
  if (!file || result.in_trash() || result.orphaned()) return;
  CloseGate(*file, Patience::kUnlimited);
  {
    MutexLock lock(file->mu);
    EndLease(*file, FileLease::Reason::kRemoved);
  }
  OpenGate(*file);
  written_->Forget(file);
}

}  // namespace cairn::client
