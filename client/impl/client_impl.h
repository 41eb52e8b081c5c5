// The Client: owns its parts, starts and stops them in order, and forwards each call to one of them.
//
//   client/ops     the operations of client.h, one class per family
//   client/files   open files, and their leases from acquisition to write-back, recall, eviction or loss
//   below them     the lease cache, file locks, the session and the data path
//
// Threads. Callers block in their own thread. The session's reader (session.h) only moves what it receives
// into the lease cache and the gates of files (SessionEvents, on_reply) and hands recalls to workers_.
// KernelInvalidator and WriteBack have threads of their own. client/files/recall_handler.h says why a recall
// cannot deadlock, and client/files/open_file.h gives the order of a file's locks.
//
// Thread-safety: as Client.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "client/cache/lease_cache.h"
#include "client/client.h"
#include "client/data/file_data.h"
#include "client/feed/feed_client.h"
#include "client/files/access_times.h"
#include "client/files/commit_sender.h"
#include "client/files/handle_table.h"
#include "client/files/kernel_invalidator.h"
#include "client/files/lease_evictor.h"
#include "client/files/lease_gate.h"
#include "client/files/lease_lowering.h"
#include "client/files/lease_purger.h"
#include "client/files/lease_runner.h"
#include "client/files/mapped_files.h"
#include "client/files/master_calls.h"
#include "client/files/open_file_table.h"
#include "client/files/open_holds.h"
#include "client/files/recall_handler.h"
#include "client/files/shutdown_state.h"
#include "client/files/suspender.h"
#include "client/files/write_back.h"
#include "client/files/written_file_set.h"
#include "client/impl/client_handover.h"
#include "client/impl/client_parts.h"
#include "client/impl/session_events.h"
#include "client/io/scheduler.h"
#include "client/io/server_directory.h"
#include "client/locks/lock_client.h"
#include "client/objects/objects.h"
#include "client/ops/attribute_reader.h"
#include "client/ops/attribute_writer.h"
#include "client/ops/bandwidth_pacer.h"
#include "client/ops/copy_ops.h"
#include "client/ops/lock_ops.h"
#include "client/ops/lookup_ops.h"
#include "client/ops/mount_sync.h"
#include "client/ops/namespace_ops.h"
#include "client/ops/open_ops.h"
#include "client/ops/policy_ops.h"
#include "client/ops/read_ops.h"
#include "client/ops/removed_inodes.h"
#include "client/ops/rename_sync.h"
#include "client/ops/rollback_report.h"
#include "client/ops/snapshot_call.h"
#include "client/ops/sync_ops.h"
#include "client/ops/trash_ops.h"
#include "client/ops/write_ops.h"
#include "client/ops/xattr_ops.h"
#include "client/records/queue_steps.h"
#include "client/records/record_client.h"
#include "client/replicas/replica_client.h"
#include "client/session/session.h"
#include "client/transactions/transaction_client.h"

namespace cairn::client {

struct WriteBehind;

class ClientImpl : public Client {
 public:
  static Result<std::unique_ptr<ClientImpl>> Start(ClientParts parts);
  ~ClientImpl() override;

  Result<Entry> Lookup(const Caller& caller, InodeId parent, const std::string& name) override {
    return lookups_.Lookup(caller, parent, name);
  }
  int64_t NegativeValidNanos(InodeId parent) override { return attributes_.NegativeValidNanos(parent); }
  Result<Entry> GetAttr(const Caller& caller, InodeId inode) override {
    return attributes_.GetAttr(caller, inode);
  }
  Result<Entry> SetAttr(const Caller& caller, InodeId inode, const SetAttributes& change) override {
    return attribute_writer_.SetAttr(caller, inode, change);
  }
  Status Access(const Caller& caller, InodeId inode, uint32_t mask) override {
    return attributes_.Access(caller, inode, mask);
  }
  Result<std::string> ReadLink(const Caller& caller, InodeId inode) override {
    return lookups_.ReadLink(caller, inode);
  }
  std::optional<std::string> CachedLinkTarget(InodeId inode) override { return cache_.SymlinkTarget(inode); }
  Result<Created> Create(const Caller& caller, InodeId parent, const std::string& name, CreateMode mode,
                         OpenFlags flags) override {
    return opens_.Create(caller, parent, name, mode, flags);
  }
  Result<Entry> Mkdir(const Caller& caller, InodeId parent, const std::string& name, uint32_t mode) override {
    return names_.Mkdir(caller, parent, name, mode);
  }
  Result<Entry> Mknod(const Caller& caller, InodeId parent, const std::string& name, FileType type,
                      uint32_t mode, uint64_t rdev) override {
    return names_.Mknod(caller, parent, name, type, mode, rdev);
  }
  Result<Entry> Symlink(const Caller& caller, InodeId parent, const std::string& name,
                        const std::string& target) override {
    return names_.Symlink(caller, parent, name, target);
  }
  Result<Entry> Link(const Caller& caller, InodeId inode, InodeId new_parent,
                     const std::string& new_name) override {
    return names_.Link(caller, inode, new_parent, new_name);
  }
  Status Unlink(const Caller& caller, InodeId parent, const std::string& name) override {
    return names_.Unlink(caller, parent, name);
  }
  Status Rmdir(const Caller& caller, InodeId parent, const std::string& name) override {
    return names_.Rmdir(caller, parent, name);
  }
  Status Rename(const Caller& caller, InodeId parent, const std::string& name, InodeId new_parent,
                const std::string& new_name, uint32_t flags) override {
    return names_.Rename(caller, parent, name, new_parent, new_name, flags);
  }
  Result<std::vector<DirectoryEntry>> ReadDirectory(const Caller& caller, InodeId inode, uint64_t cursor,
                                                    size_t max, bool with_attributes) override {
    return lookups_.ReadDirectory(caller, inode, cursor, max, with_attributes);
  }
  void NoteAccess(InodeId inode) override { access_times_.NoteAccess(inode); }
  void SetAccessTimes(AccessTimes mode) override { access_times_.SetMode(mode); }
  Result<InodeId> ParentOf(const Caller& caller, InodeId directory) override {
    return lookups_.ParentOf(caller, directory);
  }
  Result<std::string> ShownPath(InodeId inode) override { return lookups_.ShownPath(inode); }
  Status CheckWithin(InodeId inode, InodeId directory) override {
    return lookups_.CheckWithin(inode, directory);
  }
  Result<std::string> GetXattr(const Caller& caller, InodeId inode, const std::string& name) override {
    return xattrs_.GetXattr(caller, inode, name);
  }
  Result<std::vector<std::string>> ListXattr(const Caller& caller, InodeId inode) override {
    return xattrs_.ListXattr(caller, inode);
  }
  Status SetXattr(const Caller& caller, InodeId inode, const std::string& name, const std::string& value,
                  uint32_t flags) override {
    CAIRN_ASSIGN_OR_RETURN(const bool held,
                           attribute_writer_.HoldModeOfAcl(caller, inode, name, value, flags));
    return held ? Status::Ok() : xattrs_.SetXattr(caller, inode, name, value, flags);
  }
  Status RemoveXattr(const Caller& caller, InodeId inode, const std::string& name) override {
    return xattrs_.RemoveXattr(caller, inode, name);
  }
  Result<SpaceUsage> StatFs(InodeId inode) override { return policies_.StatFs(inode); }
  Status SnapshotCall(const Caller& caller, const proto::SnapshotRequest& request,
                      proto::SnapshotReply* reply) override {
    return SendSnapshotRequest(master_, caller, request, reply);
  }
  RecordFiles* records() override { return &records_; }
  ChangeFeed* feed() override { return &feed_; }
  Replicas* replicas() override { return servers_ == nullptr ? nullptr : &replicas_; }
  Result<TreeUsage> GetUsage(const Caller& caller, InodeId directory, UsageQuery query) override {
    return policies_.GetUsage(caller, directory, query);
  }
  Status CheckQuota(Handle handle, uint64_t offset, uint64_t length) override {
    return writes_.CheckQuota(handle, offset, length);
  }
  Result<PolicyPair> GetPolicy(const Caller& caller, InodeId directory) override {
    return policies_.GetPolicy(caller, directory);
  }
  Result<PolicyPair> SetPolicy(const Caller& caller, InodeId directory, const Policy& own) override {
    return policies_.SetPolicy(caller, directory, own);
  }
  Result<std::vector<TrashEntry>> ListTrash(const Caller& caller, InodeId after) override {
    return trash_.ListTrash(caller, after);
  }
  Result<Entry> Undelete(const Caller& caller, InodeId inode, InodeId new_parent,
                         const std::string& new_name) override {
    return trash_.Undelete(caller, inode, new_parent, new_name);
  }
  Status PurgeTrash(const Caller& caller, const std::vector<InodeId>& inodes) override {
    return trash_.PurgeTrash(caller, inodes);
  }

  Result<Handle> Open(const Caller& caller, InodeId inode, OpenFlags flags) override {
    return opens_.Open(caller, inode, flags);
  }
  bool MayKeepCache(Handle handle) override { return handles_.MayKeepCache(handle); }
  bool OpenedShared(Handle handle) override { return handles_.OpenedShared(handle); }
  Result<size_t> Read(Handle handle, uint64_t offset, std::span<std::byte> buffer,
                      const std::optional<StatusFlags>& now = std::nullopt) override {
    CAIRN_RETURN_IF_ERROR(pacer_.BeforeRead(handle, offset, buffer.size()));
    Result<size_t> read = reads_.Read(handle, offset, buffer, now);
    if (read.ok()) CountData(handle, *read, 0);
    return read;
  }
  Result<uint64_t> Write(Handle handle, uint64_t offset, std::span<const std::byte> data,
                         const std::optional<StatusFlags>& now = std::nullopt) override {
    CAIRN_RETURN_IF_ERROR(pacer_.BeforeWrite(handle, data.size()));
    NameWriter(handle);
    Result<uint64_t> written = writes_.Write(handle, offset, data, now);
    if (written.ok()) CountData(handle, 0, data.size());
    return written;
  }
  Result<uint64_t> CopyRange(Handle from, uint64_t from_offset, Handle to, uint64_t to_offset,
                             uint64_t length) override {
    CAIRN_ASSIGN_OR_RETURN(length, pacer_.BeforeCopy(from, from_offset, to, length));
    NameWriter(to);
    CAIRN_ASSIGN_OR_RETURN(length, copies_.CopyRange(from, from_offset, to, to_offset, length));
    CountData(from, length, 0);
    CountData(to, 0, length);
    return length;
  }
  Result<std::optional<uint64_t>> Seek(Handle number, uint64_t offset, bool data) override {
    return reads_.Seek(number, offset, data);
  }
  Status Zero(Handle handle, uint64_t offset, uint64_t length, bool keep_size) override {
    NameWriter(handle);
    return writes_.Zero(handle, offset, length, keep_size);
  }
  Status Flush(Handle handle) override { return writes_.Flush(handle); }
  void FlushThen(Handle handle, Confirmed done) override { writes_.FlushThen(handle, std::move(done)); }
  void WriteThen(Handle handle, uint64_t offset, std::span<const std::byte> data, Confirmed done) override {
    if (Status paced = pacer_.BeforeWrite(handle, data.size()); !paced.ok())
      return done([paced] { return paced; });
    CountData(handle, 0, data.size());
    NameWriter(handle);
    writes_.WriteThen(handle, offset, data, std::move(done));
  }
  void SendHeld(Sender sender) override { writes_.SendHeld(sender); }
  bool MayBeLocked(Handle handle) override { return lock_ops_.MayBeLocked(handle); }
  bool DeferMappedPages(Handle handle, Mapping mapping) override { return mapped_.Defer(handle, mapping); }
  Status Fsync(Handle handle, bool data_only) override { return syncs_.Fsync(handle, data_only); }
  Status FsyncInode(InodeId inode) override { return syncs_.FsyncInode(inode); }
  Status Close(Handle handle) override { return opens_.Close(handle); }
  DataLoss LastLoss(Handle handle) override {
    const HandlePtr open = handles_.Find(handle);
    return open ? client::LastLoss(*open) : DataLoss();
  }
  void NoteFailureSeen(Handle handle) override {
    if (const HandlePtr open = handles_.Find(handle)) client::NoteFailureSeen(*open);
  }
  bool NoteLostWrite(Handle handle, const Status& why) override {
    return handles_.NoteLostWrite(handle, why);
  }
  Status SyncAll() override;
  Status SyncEverything() override;
  Status ReportRollbacks(const Caller& caller, InodeId inode) override {
    return ReportRollbacksBelow(master_, caller, inode);
  }

  uint64_t BeginLock(const LockRequest& request, LockDone done) override {
    return lock_ops_.BeginLock(request, std::move(done));
  }
  void RunLock(uint64_t ticket) override { lock_ops_.RunLock(ticket); }
  bool CancelLock(uint64_t ticket, Cancelling how) override { return lock_ops_.CancelLock(ticket, how); }
  Result<std::optional<LockHolder>> TestLock(const Caller& caller, const LockRequest& request) override {
    return lock_ops_.TestLock(request);
  }
  Status ReleaseRecordLocks(Handle handle, uint64_t owner) override {
    return lock_ops_.ReleaseRecordLocks(handle, owner);
  }
  void ReleaseHandleLocks(Handle handle, uint64_t flock_owner) override {
    lock_ops_.ReleaseHandleLocks(handle, flock_owner);
  }
  void AbandonLocks() override { lock_ops_.AbandonLocks(); }

  void Suspend() override { suspender_.Suspend(); }
  void Resume() override { suspender_.Resume(); }

  Transactions* transactions() override { return transactions_.get(); }
  Objects* objects() override { return &objects_; }
  Handover* handover() override { return &handover_; }

  void Forget(InodeId inode) override { cache_.MakeCold(inode); }
  ClientStats Stats() override;

  Session& session_for_tests() { return session_; }
  LeaseCache& cache_for_tests() { return cache_; }

 protected:
  // Sends what is queued, and queues nothing for a while.
  virtual Status StopQueueing() { return Status::Ok(); }

  void NameWriter(Handle handle) {
    if (const HandlePtr open = handles_.Find(handle); open && open->flags.write) NoteWriter(*open);
  }
  void CountData(Handle handle, uint64_t read_bytes, uint64_t written_bytes) {
    if (const HandlePtr open = handles_.Find(handle))
      session_.meter().Count({open->file->inode.value(), open->caller.uid}, read_bytes, written_bytes);
  }

  friend class ClientHandover;

  explicit ClientImpl(ClientParts parts);

  const std::shared_ptr<void> keep_alive_;  // first, so that it goes last
  const std::unique_ptr<MasterConnector> connector_;
  const ServerDirectory* const servers_;
  const DataCounters* const counters_;
  const int64_t write_timeout_ms_;
  OpenFileTable files_;  // outlives every pin

  // These call back into later members, but only between Start and the end of the destructor's body.
  std::unique_ptr<Scheduler> workers_;
  SessionEvents events_;
  LeaseCache cache_;
  Session session_;
  CapabilityLink capabilities_;
  LockClient locks_;

  // From here on, each part uses only those before it.
  ShutdownState shutdown_;
  MasterCalls master_;
  WrittenFileSet written_;
  HandleTable handles_;
  OpenHolds holds_;
  LeaseGate gate_;
  KernelInvalidator kernel_;
  AccessTimeTracker access_times_;
  CommitSender commits_;
  LeaseLowering lowering_;
  LeaseRunner runner_;
  WriteBack write_back_;
  RecallHandler recalls_;
  LeasePurger purger_;
  LeaseEvictor evictor_;
  Suspender suspender_;
  MappedFiles mapped_;

  RemovedInodes removed_;
  AttributeReader attributes_;
  LookupOps lookups_;
  RenameSync rename_sync_;
  NamespaceOps names_;
  XattrOps xattrs_;
  BandwidthPacer pacer_;
  ReadOps reads_;
  SyncOps syncs_;
  WriteOps writes_;
  CopyOps copies_;
  AttributeWriter attribute_writer_;
  OpenOps opens_;
  MountSync mount_sync_;
  LockOps lock_ops_;
  TrashOps trash_;
  PolicyOps policies_;
  RecordClient records_;
  const std::unique_ptr<Transactions> transactions_ =
      MakeTransactions(this, &session_, &master_, &opens_, &PrepareQueueStep);
  ClientHandover handover_{this};
  Objects objects_{&session_, &master_, &opens_, &syncs_};
  ReplicaClient replicas_{{&handles_, &reads_, &pacer_, &master_, servers_}};
  FeedClient feed_{this, &master_};
  std::unique_ptr<WriteBehind> behind_;  // null without ClientOptions::write_behind
};

}  // namespace cairn::client
