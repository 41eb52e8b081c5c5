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

SyncOps::SyncOps(Session* session, LeaseCache* cache, MasterCalls* master, WrittenFileSet* written,
                 OpenFileTable* files, HandleTable* handles, LeaseGate* gate, CommitSender* commits,
                 LeaseLowering* lowering, ClientRules rules, int64_t request_timeout_ms)
    : session_(session),
      cache_(cache),
      master_(master),
      written_(written),
      files_(files),
      handles_(handles),
      gate_(gate),
      commits_(commits),
      lowering_(lowering),
      rules_(rules),
      request_timeout_ms_(request_timeout_ms) {}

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

Status SyncOps::SyncMasterFor(const FilePtr& file, bool data_only) {
  const HeldLease lease = Attached(*file);
  // Sizes reach the master in order; and what is on its way there now is neither here nor on its disk.
  // Who only reads has nothing to tell, and must not wait here: the other mount may wait for this one to leave.
  std::unique_lock order(file->order_mu, std::defer_lock);
  if (lease.kind == LeaseKind::kWrite) CAIRN_RETURN_IF_ERROR(LockInterruptibly(order));
  if (lease.kind == LeaseKind::kWrite && MetadataDurable(*file, lease.tenure) && CommitCanWait(*file, data_only))
    return Status::Ok();
  std::vector<CommitItem> items(1);
  CommitItem& item = items.front();
  item.file = file;
  item.lease = lease.number;
  if (lease.kind == LeaseKind::kWrite) commits_->Take(file, &item.commit);
  if (data_only && !item.commit.empty() && OnlyTimes(item.commit)) {
    commits_->Restore(*file, std::exchange(item.commit, {}));
    written_->Mark(file, /*unsynced=*/false);
  }
  Status status;
  if (!item.commit.empty()) {
    PendingCommit copy = item.commit;
    commits_->SendDurable(items);
    status = item.result;
    if (!status.ok()) {
      commits_->Restore(*file, std::move(copy));
      written_->Mark(file);
    }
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
  const Deadline deadline = DeadlineAfter(request_timeout_ms_);
  uint64_t changes = 0;
  {
    MutexLock lock(file->mu);
    changes = file->data_changes;
  }
  Status status;
  for (Attempts attempts; lowering_->Again(file, &attempts);) {
    CAIRN_ASSIGN_OR_RETURN(FileUse use, EnterIfWriting(file, deadline));
    // Written before by this or another mount: the chunks are sealed on W replicas, perhaps only in their memory.
    if (!use) {
      AwaitReturned(*file);  // before that no chunk of it would be known to be sealed, and none be synced
      if (!DataDurable(*file) && rules_.Hold(ClientRule::kFsyncWithoutLease)) {
        CAIRN_ASSIGN_OR_RETURN(use, gate_->Enter(file, {.kind = LeaseKind::kRead}, caller));
      }
    }
    if (!use) return master_->Sync();
    const uint64_t tenure = Attached(*file).tenure;
    status = SyncUnderLease(file, data_only);
    if (status.ok()) {
      MutexLock lock(file->mu);
      file->synced_changes = std::max(file->synced_changes, changes);
      file->data_synced_tenure = tenure;
    }
    // With the lease went what was not written yet, which is in LastWriteError. The rest is on W replicas, and has to get to their disks.
    if (status.code() != StatusCode::kLeaseLost) return status;
  }
  return status;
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
  if (!status.ok() || losses == seen) return status;
  return {StatusCode::kIoError, "the master lost power, and perhaps unsynced changes of inode " + ToString(handle.file->inode) + " with it"};
}

Status SyncOps::Fsync(Handle number, bool data_only) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle) return BadHandle();
  const Status status = CheckedSync(*handle, [&] { return SyncFile(handle->file, handle->caller, data_only); });
  const Status pending = handles_->TakeError(*handle);
  CAIRN_RETURN_IF_ERROR(written_->TakeLoss(handle->file->inode));
  return pending.ok() ? status : pending;
}

Status SyncOps::FsyncInode(InodeId inode) {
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
