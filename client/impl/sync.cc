// fsync: data on the disks of W replicas, and what the master knows of the file on the master's.
//
//   written bytes go to all members, a flush right behind them; W members have them on disk   (FileCore::FlushDurable)
//   meanwhile, unless its disk has them: the master syncs the file, its write lease and its open chunks  (BeginSync)
//   -> one commit that asks the master to sync its log, if there is something that recovery could not find out (SyncMasterFor)
//
// With the lease and the open chunks on its disk the master recovers the file from its replicas whoever loses power: they have
// the bytes, and the length of the last chunk is the size. So an append or a write of data needs no round trip to the master; size
// and stamps follow with the ordinary commits (docs/decisions/fsync-leaves-the-size-to-recovery.md). Stamps are told after they are
// true: recovery never goes below a recorded one, so one that is recorded too early could not be recovered.
#include <algorithm>
#include <utility>

#include "client/impl/client_impl.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

// What fdatasync need not wait for.
bool OnlyTimes(const PendingCommit& commit) {
  return !commit.size && commit.seals.empty() && commit.durable.empty();
}

}  // namespace

Status ClientImpl::TellLostCommands() {
  if (!session_->TakeLostCommands()) return Status::Ok();
  return {StatusCode::kIoError, "the master lost power, and changes of this client with it"};
}

Result<Session::Ticket> ClientImpl::BeginSync() {
  proto::Request request;
  request.mutable_sync();
  request.mutable_credentials()->set_groups_known(true);
  return session_->Begin(std::move(request));
}

Status ClientImpl::EndSync(const Result<Session::Ticket>& sync) {
  CAIRN_RETURN_IF_ERROR(sync.status());
  CAIRN_RETURN_IF_ERROR(session_->Wait(*sync).status());
  return TellLostCommands();
}

Status ClientImpl::SyncMaster() { return EndSync(BeginSync()); }

bool ClientImpl::MetadataDurable(OpenFile& file, uint64_t tenure) {
  if (!rules_.Hold(ClientRule::kFsyncWaitsForMaster)) return true;
  std::lock_guard lock(file.mu);
  return tenure != 0 && file.synced_tenure == tenure && session_->Durable(file.changed_index);
}

bool ClientImpl::CommitCanWait(OpenFile& file, bool data_only) {
  {
    std::lock_guard lock(file.mu);
    if (file.held && !data_only) return false;
  }
  return file.data->CommitIsRecoverable(/*times_too=*/!data_only);
}

void ClientImpl::NoteChanges(const proto::Request& request, const proto::Reply& reply) {
  if (reply.log_index() == 0 && !request.has_lease()) return;
  const auto note = [&](uint64_t inode) {
    std::lock_guard files_lock(files_mu_);  // and no pointer of its own: see OnReply
    const auto found = files_.find(InodeId(inode));
    if (found == files_.end()) return;
    OpenFile* const file = found->second.get();
    file->access_noted_until_ns.store(0, std::memory_order_relaxed);
    std::lock_guard lock(file->mu);
    file->changed_index = std::max(file->changed_index, reply.log_index());
    if (request.has_lease()) file->synced_tenure = 0;  // others may have had it; and it may have truncated
  };
  switch (request.op_case()) {
    case proto::Request::kWriteBack:
      for (const proto::InodeCommit& commit : request.write_back().commits()) note(commit.inode());
      break;
    case proto::Request::kAnnounce:
      return note(request.announce().inode());
    case proto::Request::kLease:
      return note(request.lease().inode());
    case proto::Request::kSetAttr:
      return note(request.set_attr().inode());
    case proto::Request::kSetXattr:
      return note(request.set_xattr().inode());
    case proto::Request::kRemoveXattr:
      return note(request.remove_xattr().inode());
    default:
      if (reply.has_entry()) note(reply.entry().attr().inode());
      if (reply.has_remove()) {
        note(reply.remove().inode_attr().inode());
        note(reply.remove().replaced_attr().inode());
      }
  }
}

Status ClientImpl::SyncMasterFor(const FilePtr& file, bool data_only) {
  const HeldLease lease = Attached(*file);
  // Sizes reach the master in order; and what is on its way there now is neither here nor on its disk.
  // Who only reads has nothing to tell, and must not wait here: the other mount may wait for this one to leave.
  std::unique_lock order(file->order_mu, std::defer_lock);
  if (lease.kind == LeaseKind::kWrite) order.lock();
  if (lease.kind == LeaseKind::kWrite && MetadataDurable(*file, lease.tenure) && CommitCanWait(*file, data_only))
    return Status::Ok();
  std::vector<CommitItem> items(1);
  CommitItem& item = items.front();
  item.file = file;
  item.lease = lease.number;
  if (lease.kind == LeaseKind::kWrite) TakeCommit(file, &item.commit);
  if (data_only && !item.commit.empty() && OnlyTimes(item.commit)) {
    RestoreCommit(*file, std::exchange(item.commit, {}));
    MarkWritten(file, /*unsynced=*/false);
  }
  Status status;
  if (!item.commit.empty()) {
    PendingCommit copy = item.commit;
    proto::Request request = CommitRequest(items);
    request.mutable_write_back()->set_durable(true);
    CommitAnswered(session_->Call(std::move(request), {.raw = true}), items);
    status = item.result;
    if (!status.ok()) {
      RestoreCommit(*file, std::move(copy));
      MarkWritten(file);
    }
  } else {
    if (order.owns_lock()) order.unlock();
    if (MetadataDurable(*file, lease.tenure)) return Status::Ok();  // its disk has everything
    status = SyncMaster();
  }
  if (status.ok()) NoteSynced(*file, lease.tenure);
  return status;
}

void ClientImpl::NoteSynced(OpenFile& file, uint64_t tenure) {
  std::lock_guard lock(file.mu);
  file.synced_tenure = tenure;
}

// Precondition: inside the gate of the file, under a lease.
Status ClientImpl::SyncUnderLease(const FilePtr& file, bool data_only) {
  // The master's disk and those of the replicas are busy at the same time.
  const uint64_t tenure = Attached(*file).tenure;
  std::optional<Result<Session::Ticket>> early;
  if (!MetadataDurable(*file, tenure)) early = BeginSync();
  Status status = rules_.Hold(ClientRule::kFsyncReachesDisks) ? file->data->FlushDurable() : file->data->Flush();
  if (early) {
    const Status synced = EndSync(*early);
    if (synced.ok()) NoteSynced(*file, tenure);
    if (status.ok()) status = synced;
  }
  return status.ok() ? SyncMasterFor(file, data_only) : status;
}

Status ClientImpl::SyncFile(const FilePtr& file, const Caller& caller, bool data_only) {
  CAIRN_RETURN_IF_ERROR(TellLostCommands());  // before anything is taken for synced by its index
  const Deadline deadline = steady_clock::now() + milliseconds(options_.request_timeout_ms);
  uint64_t changes = 0;
  {
    std::lock_guard lock(file->mu);
    changes = file->data_changes;
  }
  Status status;
  for (Attempts attempts; Again(file, &attempts);) {
    CAIRN_ASSIGN_OR_RETURN(FileUse use, EnterIfWriting(file, deadline));
    // Written before by this or another mount: the chunks are sealed on W replicas, perhaps only in their memory.
    if (!use) {
      AwaitReturned(*file);  // before that no chunk of it would be known to be sealed, and none be synced
      if (!DataDurable(*file) && rules_.Hold(ClientRule::kFsyncWithoutLease)) {
        CAIRN_ASSIGN_OR_RETURN(use, Enter(file, {.kind = LeaseKind::kRead}, caller));
      }
    }
    if (!use) return SyncMaster();
    const uint64_t tenure = Attached(*file).tenure;
    status = SyncUnderLease(file, data_only);
    if (status.ok()) {
      std::lock_guard lock(file->mu);
      file->synced_changes = std::max(file->synced_changes, changes);
      file->data_synced_tenure = tenure;
    }
    // With the lease went what was not written yet, which is in LastWriteError. The rest is on W replicas, and has to get to their disks.
    if (status.code() != StatusCode::kLeaseLost) return status;
  }
  return status;
}

bool ClientImpl::DataDurable(OpenFile& file) {
  const HeldLease lease = cache_->Lease(file.inode);
  std::lock_guard lock(file.mu);
  return file.synced_changes == file.data_changes && lease.kind != LeaseKind::kNone && lease.tenure == file.data_synced_tenure;
}

Status ClientImpl::Fsync(Handle number, bool data_only) {
  const HandlePtr handle = FindHandle(number);
  if (!handle) return BadHandle();
  const Status status = SyncFile(handle->file, handle->caller, data_only);
  const Status pending = TakeError(*handle);
  return pending.ok() ? status : pending;
}

Status ClientImpl::FsyncInode(InodeId inode) {
  if (const FilePtr file = FindFile(inode)) return SyncFile(file, Caller{}, false);
  // Databases sync the directory behind their new journal, whose sync has just taken the master's log along. While the lease lasts under
  // which it was synced before, only this client has changed it.
  const auto cached = cache_->Find(inode);
  const uint64_t tenure = cached && cached->attr.type == FileType::kDirectory ? cache_->Lease(inode).tenure : 0;
  std::atomic<uint64_t>& synced = synced_directories_[inode.value() % synced_directories_.size()];
  if (tenure != 0 && synced == tenure && session_->Durable(session_->newest_index())) return TellLostCommands();
  CAIRN_RETURN_IF_ERROR(SyncMaster());
  synced = tenure;
  return Status::Ok();
}

}  // namespace cairn::client
