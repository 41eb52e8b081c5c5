// Passes calls on to a real client, except the one that the Injector fails.
//
// Thread-safety: any thread.
#pragma once

#include "client/client.h"
#include "tests/faults/injector.h"

namespace cairn::client {

class FaultyClient final : public Client {
 public:
  explicit FaultyClient(std::shared_ptr<Client> real) : real_(std::move(real)) {}

  Result<Entry> Lookup(const Caller& caller, InodeId parent, const std::string& name) override {
    CAIRN_RETURN_IF_ERROR(Inject("Lookup", name));
    return real_->Lookup(caller, parent, name);
  }
  int64_t NegativeValidNanos(InodeId parent) override { return real_->NegativeValidNanos(parent); }
  Result<Entry> GetAttr(const Caller& caller, InodeId inode) override {
    CAIRN_RETURN_IF_ERROR(Inject("GetAttr", std::to_string(inode.value())));
    return real_->GetAttr(caller, inode);
  }
  Result<Entry> SetAttr(const Caller& caller, InodeId inode, const SetAttributes& attributes) override {
    CAIRN_RETURN_IF_ERROR(Inject("SetAttr", std::to_string(inode.value())));
    return real_->SetAttr(caller, inode, attributes);
  }
  Status Access(const Caller& caller, InodeId inode, uint32_t mask) override {
    CAIRN_RETURN_IF_ERROR(Inject("Access", std::to_string(inode.value())));
    return real_->Access(caller, inode, mask);
  }
  Result<std::string> ReadLink(const Caller& caller, InodeId inode) override {
    CAIRN_RETURN_IF_ERROR(Inject("ReadLink", std::to_string(inode.value())));
    return real_->ReadLink(caller, inode);
  }
  Result<Created> Create(const Caller& caller, InodeId parent, const std::string& name, CreateMode mode,
                         OpenFlags flags) override {
    CAIRN_RETURN_IF_ERROR(Inject("Create", name));
    return real_->Create(caller, parent, name, mode, flags);
  }
  Result<Entry> Mkdir(const Caller& caller, InodeId parent, const std::string& name, uint32_t mode) override {
    CAIRN_RETURN_IF_ERROR(Inject("Mkdir", name));
    return real_->Mkdir(caller, parent, name, mode);
  }
  Result<Entry> Mknod(const Caller& caller, InodeId parent, const std::string& name, FileType type,
                      uint32_t mode, uint64_t rdev) override {
    CAIRN_RETURN_IF_ERROR(Inject("Mknod", name));
    return real_->Mknod(caller, parent, name, type, mode, rdev);
  }
  Result<Entry> Symlink(const Caller& caller, InodeId parent, const std::string& name,
                        const std::string& target) override {
    CAIRN_RETURN_IF_ERROR(Inject("Symlink", name));
    return real_->Symlink(caller, parent, name, target);
  }
  Result<Entry> Link(const Caller& caller, InodeId inode, InodeId new_parent,
                     const std::string& new_name) override {
    CAIRN_RETURN_IF_ERROR(Inject("Link", new_name));
    return real_->Link(caller, inode, new_parent, new_name);
  }
  Status Unlink(const Caller& caller, InodeId parent, const std::string& name) override {
    CAIRN_RETURN_IF_ERROR(Inject("Unlink", name));
    return real_->Unlink(caller, parent, name);
  }
  Status Rmdir(const Caller& caller, InodeId parent, const std::string& name) override {
    CAIRN_RETURN_IF_ERROR(Inject("Rmdir", name));
    return real_->Rmdir(caller, parent, name);
  }
  Status Rename(const Caller& caller, InodeId parent, const std::string& name, InodeId new_parent,
                const std::string& new_name, uint32_t flags) override {
    CAIRN_RETURN_IF_ERROR(Inject("Rename", name));
    return real_->Rename(caller, parent, name, new_parent, new_name, flags);
  }
  Result<std::vector<DirectoryEntry>> ReadDirectory(const Caller& caller, InodeId inode, uint64_t cursor,
                                                    size_t max, bool with_attributes) override {
    CAIRN_RETURN_IF_ERROR(Inject("ReadDirectory", std::to_string(inode.value())));
    CAIRN_ASSIGN_OR_RETURN(auto page, real_->ReadDirectory(caller, inode, cursor, max, with_attributes));
    // As if other sessions wrote the files, so that each needs a call of its own.
    for (DirectoryEntry& entry : page) {
      if (entry.type == FileType::kRegular) entry.entry.reset();
    }
    return page;
  }
  void NoteAccess(InodeId inode) override { real_->NoteAccess(inode); }
  Result<InodeId> ParentOf(const Caller& caller, InodeId directory) override {
    CAIRN_RETURN_IF_ERROR(Inject("ParentOf", ""));
    return real_->ParentOf(caller, directory);
  }
  Status CheckWithin(InodeId inode, InodeId directory) override {
    CAIRN_RETURN_IF_ERROR(Inject("CheckWithin", std::to_string(inode.value())));
    return real_->CheckWithin(inode, directory);
  }
  Result<std::string> ShownPath(InodeId inode) override {
    CAIRN_RETURN_IF_ERROR(Inject("ShownPath", std::to_string(inode.value())));
    return real_->ShownPath(inode);
  }
  Result<std::string> GetXattr(const Caller& caller, InodeId inode, const std::string& name) override {
    CAIRN_RETURN_IF_ERROR(Inject("GetXattr " + name, std::to_string(inode.value())));
    return real_->GetXattr(caller, inode, name);
  }
  Result<std::vector<std::string>> ListXattr(const Caller& caller, InodeId inode) override {
    CAIRN_RETURN_IF_ERROR(Inject("ListXattr", std::to_string(inode.value())));
    return real_->ListXattr(caller, inode);
  }
  Status SetXattr(const Caller& caller, InodeId inode, const std::string& name, const std::string& value,
                  uint32_t flags) override {
    CAIRN_RETURN_IF_ERROR(Inject("SetXattr " + name, std::to_string(inode.value())));
    return real_->SetXattr(caller, inode, name, value, flags);
  }
  Status RemoveXattr(const Caller& caller, InodeId inode, const std::string& name) override {
    CAIRN_RETURN_IF_ERROR(Inject("RemoveXattr " + name, std::to_string(inode.value())));
    return real_->RemoveXattr(caller, inode, name);
  }
  Result<SpaceUsage> StatFs(InodeId inode) override {
    CAIRN_RETURN_IF_ERROR(Inject("StatFs", std::to_string(inode.value())));
    return real_->StatFs(inode);
  }
  Result<TreeUsage> GetUsage(const Caller& caller, InodeId directory, UsageQuery query) override {
    CAIRN_RETURN_IF_ERROR(Inject("GetUsage", ""));
    return real_->GetUsage(caller, directory, query);
  }
  Status CheckQuota(Handle handle, uint64_t offset, uint64_t length) override {
    CAIRN_RETURN_IF_ERROR(Inject("CheckQuota", ""));
    return real_->CheckQuota(handle, offset, length);
  }
  Result<PolicyPair> GetPolicy(const Caller& caller, InodeId directory) override {
    CAIRN_RETURN_IF_ERROR(Inject("GetPolicy", ""));
    return real_->GetPolicy(caller, directory);
  }
  Result<PolicyPair> SetPolicy(const Caller& caller, InodeId directory, const Policy& own) override {
    CAIRN_RETURN_IF_ERROR(Inject("SetPolicy", ""));
    return real_->SetPolicy(caller, directory, own);
  }
  Result<std::vector<TrashEntry>> ListTrash(const Caller& caller, InodeId after) override {
    CAIRN_RETURN_IF_ERROR(Inject("ListTrash", ""));
    return real_->ListTrash(caller, after);
  }
  Result<Entry> Undelete(const Caller& caller, InodeId inode, InodeId new_parent,
                         const std::string& new_name) override {
    CAIRN_RETURN_IF_ERROR(Inject("Undelete", new_name));
    return real_->Undelete(caller, inode, new_parent, new_name);
  }
  Status PurgeTrash(const Caller& caller, const std::vector<InodeId>& inodes) override {
    CAIRN_RETURN_IF_ERROR(Inject("PurgeTrash", ""));
    return real_->PurgeTrash(caller, inodes);
  }
  Status SnapshotCall(const Caller& caller, const proto::SnapshotRequest& request,
                      proto::SnapshotReply* reply) override {
    CAIRN_RETURN_IF_ERROR(Inject("SnapshotCall", ""));
    return real_->SnapshotCall(caller, request, reply);
  }
  Result<Handle> Open(const Caller& caller, InodeId inode, OpenFlags flags) override {
    CAIRN_RETURN_IF_ERROR(Inject("Open", std::to_string(inode.value())));
    return real_->Open(caller, inode, flags);
  }
  bool MayKeepCache(Handle handle) override { return real_->MayKeepCache(handle); }
  bool OpenedShared(Handle handle) override { return real_->OpenedShared(handle); }
  Result<size_t> Read(Handle handle, uint64_t offset, std::span<std::byte> buffer,
                      const std::optional<StatusFlags>& now) override {
    CAIRN_RETURN_IF_ERROR(Inject("Read", ""));
    return real_->Read(handle, offset, buffer, now);
  }
  Result<uint64_t> Write(Handle handle, uint64_t offset, std::span<const std::byte> data,
                         const std::optional<StatusFlags>& now) override {
    CAIRN_RETURN_IF_ERROR(Inject("Write", ""));
    return real_->Write(handle, offset, data, now);
  }
  Status Zero(Handle handle, uint64_t offset, uint64_t length, bool keep_size) override {
    CAIRN_RETURN_IF_ERROR(Inject("Zero", ""));
    return real_->Zero(handle, offset, length, keep_size);
  }
  Result<uint64_t> CopyRange(Handle from, uint64_t from_offset, Handle to, uint64_t to_offset,
                             uint64_t length) override {
    CAIRN_RETURN_IF_ERROR(Inject("CopyRange", ""));
    return real_->CopyRange(from, from_offset, to, to_offset, length);
  }
  Result<std::optional<uint64_t>> Seek(Handle handle, uint64_t offset, bool data) override {
    CAIRN_RETURN_IF_ERROR(Inject("Seek", ""));
    return real_->Seek(handle, offset, data);
  }
  Status Flush(Handle handle) override {
    CAIRN_RETURN_IF_ERROR(Inject("Flush", ""));
    return real_->Flush(handle);
  }
  void FlushThen(Handle handle, Confirmed done) override { real_->FlushThen(handle, std::move(done)); }
  void WriteThen(Handle handle, uint64_t offset, std::span<const std::byte> data, Confirmed done) override {
    real_->WriteThen(handle, offset, data, std::move(done));
  }
  void SendHeld(Sender sender) override { real_->SendHeld(sender); }
  Status Fsync(Handle handle, bool data_only) override {
    CAIRN_RETURN_IF_ERROR(Inject("Fsync", ""));
    return real_->Fsync(handle, data_only);
  }
  Status FsyncInode(InodeId inode) override {
    CAIRN_RETURN_IF_ERROR(Inject("FsyncInode", std::to_string(inode.value())));
    return real_->FsyncInode(inode);
  }
  Status Close(Handle handle) override {
    CAIRN_RETURN_IF_ERROR(real_->Close(handle));  // the handle goes in any case
    return Inject("Close", "");
  }
  Status SyncAll() override {
    CAIRN_RETURN_IF_ERROR(Inject("SyncAll", ""));
    return real_->SyncAll();
  }
  Status SyncEverything() override {
    CAIRN_RETURN_IF_ERROR(Inject("SyncEverything", ""));
    return real_->SyncEverything();
  }
  Status ReportRollbacks(const Caller& caller, InodeId directory) override {
    CAIRN_RETURN_IF_ERROR(Inject("ReportRollbacks", ""));
    return real_->ReportRollbacks(caller, directory);
  }
  uint64_t BeginLock(const LockRequest& request, LockDone done) override {
    return real_->BeginLock(request, std::move(done));
  }
  void RunLock(uint64_t ticket) override { real_->RunLock(ticket); }
  bool CancelLock(uint64_t ticket, Cancelling cancelling) override {
    return real_->CancelLock(ticket, cancelling);
  }
  Result<std::optional<LockHolder>> TestLock(const Caller& caller, const LockRequest& request) override {
    CAIRN_RETURN_IF_ERROR(Inject("TestLock", ""));
    return real_->TestLock(caller, request);
  }
  Status ReleaseRecordLocks(Handle handle, uint64_t owner) override {
    CAIRN_RETURN_IF_ERROR(Inject("ReleaseRecordLocks", ""));
    return real_->ReleaseRecordLocks(handle, owner);
  }
  bool MayBeLocked(Handle handle) override { return real_->MayBeLocked(handle); }
  void ReleaseHandleLocks(Handle handle, uint64_t flock_owner) override {
    real_->ReleaseHandleLocks(handle, flock_owner);
  }
  void AbandonLocks() override { real_->AbandonLocks(); }
  void Forget(InodeId inode) override { real_->Forget(inode); }
  ClientStats Stats() override { return real_->Stats(); }

 private:
  static Status Inject(const std::string& call, const std::string& argument) {
    if (!fault_test::Injector::Get().Fails(call, argument)) return Status::Ok();
    return {StatusCode::kIoError, "Input/output error"};
  }

  const std::shared_ptr<Client> real_;
};

}  // namespace cairn::client
