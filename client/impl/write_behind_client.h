// The client of a mount with `-o write_behind` (docs/design/write-behind.md). Each call either is answered
// from the queue and its overlay, or waits for the queued changes that it depends on and then is an ordinary
// one.
//
// Thread-safety: as Client.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "client/behind/change_sender.h"
#include "client/behind/local_changes.h"
#include "client/impl/client_impl.h"

namespace cairn::client {

// Owned by ClientImpl, whose threads use it until they end.
struct WriteBehind {
  WriteBehind(const Clock* clock, int64_t timeout_ms, DirectoryLeases::Ports of_leases,
              ChangeSender::Ports of_sender, LocalChanges::Ports of_changes);

  ChangeQueue queue;
  DirectoryLeases leases;
  ChangeSender sender;
  LocalChanges changes;
};

class WriteBehindClient final : public ClientImpl {
 public:
  explicit WriteBehindClient(ClientParts parts);
  ~WriteBehindClient() override;

  Result<Entry> Lookup(const Caller& caller, InodeId parent, const std::string& name) override;
  int64_t NegativeValidNanos(InodeId parent) override;
  Result<Entry> GetAttr(const Caller& caller, InodeId inode) override;
  Status Access(const Caller& caller, InodeId inode, uint32_t mask) override;
  Result<std::string> ReadLink(const Caller& caller, InodeId inode) override;
  Result<std::vector<DirectoryEntry>> ReadDirectory(const Caller& caller, InodeId inode, uint64_t cursor,
                                                    size_t max, bool with_attributes) override;
  Result<InodeId> ParentOf(const Caller& caller, InodeId directory) override;
  Result<std::string> ShownPath(InodeId inode) override;
  Status CheckWithin(InodeId inode, InodeId directory) override;
  Result<std::string> GetXattr(const Caller& caller, InodeId inode, const std::string& name) override;
  Result<std::vector<std::string>> ListXattr(const Caller& caller, InodeId inode) override;
  Result<SpaceUsage> StatFs(InodeId inode) override;
  Result<TreeUsage> GetUsage(const Caller& caller, InodeId directory, UsageQuery query) override;
  Result<PolicyPair> GetPolicy(const Caller& caller, InodeId directory) override;

  Result<Entry> SetAttr(const Caller& caller, InodeId inode, const SetAttributes& change) override;
  Result<Created> Create(const Caller& caller, InodeId parent, const std::string& name, CreateMode mode,
                         OpenFlags flags) override;
  Result<Entry> Mkdir(const Caller& caller, InodeId parent, const std::string& name, uint32_t mode) override;
  Result<Entry> Mknod(const Caller& caller, InodeId parent, const std::string& name, FileType type,
                      uint32_t mode, uint64_t rdev) override;
  Result<Entry> Symlink(const Caller& caller, InodeId parent, const std::string& name,
                        const std::string& target) override;
  Result<Entry> Link(const Caller& caller, InodeId inode, InodeId new_parent,
                     const std::string& new_name) override;
  Status Unlink(const Caller& caller, InodeId parent, const std::string& name) override;
  Status Rmdir(const Caller& caller, InodeId parent, const std::string& name) override;
  Status Rename(const Caller& caller, InodeId parent, const std::string& name, InodeId new_parent,
                const std::string& new_name, uint32_t flags) override;
  Status SetXattr(const Caller& caller, InodeId inode, const std::string& name, const std::string& value,
                  uint32_t flags) override;
  Status RemoveXattr(const Caller& caller, InodeId inode, const std::string& name) override;
  Result<PolicyPair> SetPolicy(const Caller& caller, InodeId directory, const Policy& own) override;
  Status SnapshotCall(const Caller& caller, const proto::SnapshotRequest& request,
                      proto::SnapshotReply* reply) override;

  Result<Handle> Open(const Caller& caller, InodeId inode, OpenFlags flags) override;
  Result<size_t> Read(Handle handle, uint64_t offset, std::span<std::byte> buffer,
                      const std::optional<StatusFlags>& now) override;
  Result<uint64_t> Write(Handle handle, uint64_t offset, std::span<const std::byte> data,
                         const std::optional<StatusFlags>& now) override;
  void WriteThen(Handle handle, uint64_t offset, std::span<const std::byte> data, Confirmed done) override;
  Result<uint64_t> CopyRange(Handle from, uint64_t from_offset, Handle to, uint64_t to_offset,
                             uint64_t length) override;
  Result<std::optional<uint64_t>> Seek(Handle handle, uint64_t offset, bool data) override;
  Status Zero(Handle handle, uint64_t offset, uint64_t length, bool keep_size) override;
  Status CheckQuota(Handle handle, uint64_t offset, uint64_t length) override;
  Status Flush(Handle handle) override;
  void FlushThen(Handle handle, Confirmed done) override;
  Status Close(Handle handle) override;

  Status Fsync(Handle handle, bool data_only) override;
  Status FsyncInode(InodeId inode) override;
  Status SyncAll() override;
  Status SyncEverything() override;
  uint64_t BeginLock(const LockRequest& request, LockDone done) override;
  Result<std::optional<LockHolder>> TestLock(const Caller& caller, const LockRequest& request) override;
  Status ReleaseRecordLocks(Handle handle, uint64_t owner) override;
  void ReleaseHandleLocks(Handle handle, uint64_t flock_owner) override;
  void Suspend() override;
  Status StopQueueing() override;
  ClientStats Stats() override;

 private:
  // Null unless a queued change concerns the inode. Waits while the overlay cannot be trusted.
  Result<Overlay::Node*> NodeOf(InodeId inode) CAIRN_REQUIRES(queue_.mu);
  // Until the master has the inode, and its rights.
  Status AwaitMade(InodeId inode) CAIRN_EXCLUDES(queue_.mu);
  // Until the handle is an ordinary one.
  Status AwaitHandle(Handle handle) CAIRN_EXCLUDES(queue_.mu);
  // The result of a flush, unless the ordinary handle has to give it.
  std::optional<Status> FlushQueued(Handle handle) CAIRN_EXCLUDES(queue_.mu);
  // Runs a change at the master, behind the whole queue.
  template <typename Call>
  auto Synchronously(std::vector<InodeId> inodes, const Call& call) -> decltype(call());
  // Zero unless the name is a directory.
  InodeId SubdirectoryOf(const Caller& caller, InodeId parent, const std::string& name);

  ChangeQueue& queue_;
  LocalChanges& changes_;
};

}  // namespace cairn::client
