#include "client/ops/sync_ops.h"

#include <algorithm>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "common/mutex.h"
#include "common/requests/request_traits.h"

namespace cairn::client {
namespace {

// What fdatasync need not wait for.
bool OnlyTimes(const PendingCommit& commit) {
  return !commit.size && commit.seals.empty() && commit.durable.empty();
}

}  // namespace

SyncOps::SyncOps(Session* session, LeaseCache* cache, MasterCalls* master, OpenFileTable* files, HandleTable* handles, CommitSender* commits,
                 LeaseRunner* runner, ClientRules rules)
    : session_(session),
      cache_(cache),
      master_(master),
      files_(files),
      handles_(handles),
      commits_(commits),
      runner_(runner),
      rules_(rules) {}

bool SyncOps::MetadataDurable(OpenFile& file, uint64_t tenure) {
  if (!rules_.Hold(ClientRule::kFsyncWaitsForMaster)) return true;
  MutexLock lock(file.mu);
  return tenure != 0 && file.synced_tenure == tenure && session_->Durable(file.changed_index);
}

bool SyncOps::CommitCanWait(OpenFile& file, bool data_only) {
  {
    MutexLock lock(file.mu);
    if (file.held && !data_only) return false;
  }
  return file.data->CommitIsRecoverable(/*times_too=*/!data_only);
}

void SyncOps::NoteChanges(const proto::Request& request, const proto::Reply& reply) {
  if (reply.log_index() == 0 && !request.has_lease()) return;
  while (!unsynced_directories_.empty() && session_->Durable(unsynced_directories_.front().first)) unsynced_directories_.pop_front();
  for (const proto::Attr* parent : {&reply.entry().parent_attr(), &reply.remove().parent_attr(), &reply.remove().new_parent_attr()}) {
    if (parent->inode() != 0) unsynced_directories_.emplace_back(reply.log_index(), parent->inode());
  }
  const auto note = [&](uint64_t inode) {
    files_->Visit(InodeId(inode), [&](OpenFile& file) {
      file.access_noted_until_ns.store(0, std::memory_order_relaxed);
      MutexLock lock(file.mu);
      file.changed_index = std::max(file.changed_index, reply.log_index());
      if (request.has_lease()) file.synced_tenure = 0;  // others may have had it; and it may have truncated
    });
  };
  if (request.has_write_back()) {
    for (const proto::InodeCommit& commit : request.write_back().commits()) note(commit.inode());
  } else if (const RequestTraits traits = TraitsOf(request); traits.Has(RequestTraits::kDirtiesSubject)) {
    note(traits.targets.subject());
  } else if (reply.has_entry()) {
    note(reply.entry().attr().inode());
  } else if (reply.has_remove()) {
    note(reply.remove().inode_attr().inode());
    note(reply.remove().replaced_attr().inode());
  }
}

// Any sync of this client also fails once, but that may be another program's.
void SyncOps::OnCommandsLost() {
  for (const auto& [index, directory] : std::exchange(unsynced_directories_, {})) {
    if (!session_->Durable(index)) files_->untold().Add(directory, Lost::kMetadata);
  }
  files_->ForEach([this](OpenFile& file) {
    const MutexLock lock(file.mu);
    if (file.synced_changes != file.data_changes || !session_->Durable(file.changed_index)) ++file.master_losses;
  });
}

Status SyncOps::SyncMasterFor(const FilePtr& file, bool data_only) {
  const HeldLease lease = Attached(*file);
  // Sizes reach the master in order; and what is on its way there now is neither here nor on its disk.
  // Who only reads has nothing to tell, and must not wait here: the other mount may wait for this one to leave.
  std::unique_lock order(file->order_mu, std::defer_lock);
  if (lease.kind == LeaseKind::kWrite) CAIRN_RETURN_IF_ERROR(LockInterruptibly(order));
  if (lease.kind == LeaseKind::kWrite && MetadataDurable(*file, lease.tenure) && CommitCanWait(*file, data_only))
    return Status::Ok();
  std::vector items{order.owns_lock() ? commits_->Take(file) : CommitItem()};
  CommitItem& item = items.front();
  if (data_only && !item.commit.empty() && OnlyTimes(item.commit)) commits_->Restore(item);
  Status status;
  if (!item.commit.empty()) {
    commits_->SendDurable(items);
    status = item.result;
    if (!status.ok()) commits_->Restore(item);
  } else {
    if (order.owns_lock()) order.unlock();
    if (MetadataDurable(*file, lease.tenure)) return Status::Ok();  // its disk has everything
    status = master_->Sync();
  }
  if (status.ok()) NoteSynced(*file, lease.tenure);
  return status;
}

void SyncOps::NoteSynced(OpenFile& file, uint64_t tenure) {
  MutexLock lock(file.mu);
  file.synced_tenure = tenure;
}

// Precondition: inside the gate of the file, under a lease.
Status SyncOps::SyncUnderLease(const FilePtr& file, bool data_only) {
  // The master's disk and those of the replicas are busy at the same time.
  const uint64_t tenure = Attached(*file).tenure;
  std::optional<Result<Session::Ticket>> early;
  if (!MetadataDurable(*file, tenure)) early = master_->BeginSync();
  Status status = rules_.Hold(ClientRule::kFsyncReachesDisks) ? file->data->FlushDurable() : file->data->Flush();
  if (early) {
    const Status synced = master_->EndSync(*early);
    if (synced.ok()) NoteSynced(*file, tenure);
    if (status.ok()) status = synced;
  }
  return status.ok() ? SyncMasterFor(file, data_only) : status;
}

Status SyncOps::SyncFile(const FilePtr& file, const Caller& caller, bool data_only) {
  CAIRN_RETURN_IF_ERROR(master_->TellLostCommands());  // before anything is taken for synced by its index
  uint64_t changes = 0;
  {
    MutexLock lock(file->mu);
    changes = file->data_changes;
  }
  Operation op{file, caller};
  // With a lost lease goes what was not written yet, which counts as a loss. The rest is on W replicas, and has to get to their disks.
  const auto sync = [&] {
    CAIRN_RETURN_IF_ERROR(SyncUnderLease(file, data_only));
    MutexLock lock(file->mu);
    file->synced_changes = std::max(file->synced_changes, changes);
    file->data_synced_tenure = op.lease.tenure;
    return Status::Ok();
  };
  CAIRN_RETURN_IF_ERROR(runner_->Run(op, sync));
  if (op.lease.kind == LeaseKind::kWrite) return Status::Ok();
  // Written before by this or another mount: the chunks are sealed on W replicas, perhaps only in their memory.
  AwaitReturned(*file);
  if (DataDurable(*file) || !rules_.Hold(ClientRule::kFsyncWithoutLease)) return master_->Sync();
  op.need.kind = LeaseKind::kRead;
  return runner_->Run(op, sync);
}

bool SyncOps::DataDurable(OpenFile& file) {
  const HeldLease lease = cache_->Lease(file.inode);
  MutexLock lock(file.mu);
  return file.synced_changes == file.data_changes && lease.kind != LeaseKind::kNone && lease.tenure == file.data_synced_tenure;
}

Status SyncOps::CheckedSync(OpenHandle& handle, const std::function<Status()>& sync) {
  const uint64_t seen = handle.master_losses_seen;
  Status status = sync();
  if (!status.ok() && status.code() != StatusCode::kIoError) return status;  // it may be tried again unnoticed
  const uint64_t losses = handle.file->master_losses;
  handle.master_losses_seen = losses;
  if (losses == seen) return status;
  OpenFile& file = *handle.file;
  const MutexLock lock(file.mu);
  // The kernel may drop this report, if it is that of a write.
  handle.own_loss = {file.shared.clock->NowNanos(),
                     {StatusCode::kIoError, "the master lost power, and perhaps unsynced changes of inode " + ToString(file.inode) + " with it"}};
  return status.ok() ? handle.own_loss.status : status;
}

Status SyncOps::Fsync(Handle number, bool data_only) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle) return BadHandle();
  const Status status = CheckedSync(*handle, [&] { return SyncFile(handle->file, handle->caller, data_only); });
  const Status pending = handles_->TakeError(*handle);
  // The report of a loss since the open stands for earlier ones too.
  const Status earlier = !UnseenError(*handle).ok() ? Status::Ok() : files_->untold().Take(handle->file->inode);
  return !pending.ok() ? pending : earlier.ok() ? status : earlier;
}

Status SyncOps::FsyncInode(InodeId inode) {
  const Status status = SyncInode(inode);
  CAIRN_RETURN_IF_ERROR(files_->untold().Take(inode));
  return status;
}

Status SyncOps::SyncInode(InodeId inode) {
  if (const FilePtr file = files_->Find(inode)) return SyncFile(file, Caller{}, false);
  // Databases sync the directory behind their new journal, whose sync has just taken the master's log along. While the lease lasts under
  // which it was synced before, only this client has changed it.
  const auto cached = cache_->Find(inode);
  const uint64_t tenure = cached && cached->attr.type == FileType::kDirectory ? cache_->Lease(inode).tenure : 0;
  std::atomic<uint64_t>& synced = synced_directories_[inode.value() % synced_directories_.size()];
  if (tenure != 0 && synced == tenure && session_->Durable(session_->newest_index())) return master_->TellLostCommands();
  CAIRN_RETURN_IF_ERROR(master_->Sync());
  synced = tenure;
  return Status::Ok();
}

}  // namespace cairn::client
