// A cluster as one side of a copy.
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <future>
#include <utility>

#include "cli/copy/deep_paths.h"
#include "cli/copy/interruption.h"
#include "cli/copy/tree.h"
#include "cli/copy/unsynced_files.h"
#include "client/replicas/replicas.h"
#include "client/transactions/tree_sync.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::cli {
namespace {

using client::Attributes;
using client::Client;
using client::Entry;
using client::FileType;
using client::Handle;

class ClusterReader final : public Reader {
 public:
  ClusterReader(Client* client, Handle handle, client::Caller caller, InodeId inode, std::string path)
      : client_(client), handle_(handle), caller_(std::move(caller)), inode_(inode), path_(std::move(path)) {}
  ~ClusterReader() override { (void)client_->Close(handle_); }
  Result<size_t> Read(uint64_t offset, std::span<std::byte> buffer) override {
    auto got = client_->Read(handle_, offset, buffer);
    if (!got.ok()) return got.status().WithContext("read " + path_);
    return got;
  }
  Result<uint64_t> NextData(uint64_t offset) override {
    if (offset >= data_begin_ && offset < data_end_) return offset;
    const auto data = client_->Seek(handle_, offset, /*data=*/true);
    if (!data.ok()) return data.status().WithContext("read " + path_);
    if (!*data) {
      CAIRN_ASSIGN_OR_RETURN(const Attributes attr, Stat());
      return attr.size;
    }
    if (**data == offset) {  // asked in vain: spare the rest of this extent the round trips
      const auto hole = client_->Seek(handle_, offset, /*data=*/false);
      if (!hole.ok()) return hole.status().WithContext("read " + path_);
      data_begin_ = offset;
      data_end_ = hole->value_or(offset);
    }
    return **data;
  }
  Result<Attributes> Stat() override {
    const auto entry = client_->GetAttr(caller_, inode_);
    if (!entry.ok()) return entry.status().WithContext(path_);
    return entry->attr;
  }
  bool HasDigests() const override { return client_->replicas() != nullptr; }
  Status Digests(uint64_t offset, std::span<wire::Digest> digests) override {
    return HasDigests() ? client_->replicas()->Digests(handle_, offset, digests).WithContext("read " + path_) : Status::Ok();
  }
  InodeId inode() const { return inode_; }
  Client* client() const { return client_; }
  Handle handle() const { return handle_; }

 private:
  Client* const client_;
  const Handle handle_;
  const client::Caller caller_;
  const InodeId inode_;
  const std::string path_;
  uint64_t data_begin_ = 0, data_end_ = 0;  // known to hold no hole
};

// Whoever was killed while it copied keeps its locks until its session ends.
constexpr auto kLockPatience = std::chrono::seconds(60);

// The whole file for this handle, until ReleaseHandleLocks.
Status Lock(Client& client, Handle handle, const std::string& path) {
  const auto answer = std::make_shared<std::promise<Status>>();
  auto outcome = answer->get_future();
  const uint64_t ticket = client.BeginLock({.handle = handle,
                                            .flock = true,
                                            .kind = client::LockKind::kExclusive,
                                            .owner = static_cast<uint64_t>(handle),
                                            .pid = getpid(),
                                            .wait = true},
                                           [answer](const Status& status) { answer->set_value(status); });
  client.RunLock(ticket);
  const auto end = std::chrono::steady_clock::now() + kLockPatience;
  while (outcome.wait_for(std::chrono::milliseconds(50)) != std::future_status::ready) {
    if (Interrupted() || std::chrono::steady_clock::now() > end) client.CancelLock(ticket, client::Cancelling::kGiveUp);
  }
  const Status status = outcome.get();
  if (status.code() == StatusCode::kInterrupted && !Interrupted()) return {StatusCode::kBusy, path + ": another copy writes to it"};
  return status.WithContext("lock " + path);
}

class ClusterWriter final : public Writer {
 public:
  enum class Locked : uint8_t { kNo, kYes };
  ClusterWriter(Client* client, UnsyncedFiles* unsynced, const client::Created& file, client::Caller caller, std::string path, Locked locked)
      : client_(client),
        unsynced_(unsynced),
        chunk_bytes_(std::max<uint64_t>(file.entry.attr.chunk_bytes, 1)),
        handle_(file.handle),
        caller_(std::move(caller)),
        inode_(file.entry.attr.inode),
        path_(std::move(path)),
        locked_(locked) {}
  ~ClusterWriter() override {
    if (handle_ == Handle::kNone) return;
    if (locked_ == Locked::kYes) client_->ReleaseHandleLocks(handle_, static_cast<uint64_t>(handle_));
    (void)client_->Close(handle_);
  }
  Status Write(uint64_t offset, std::span<const std::byte> data) override {
    end_ = std::max(end_, offset + data.size());
    return client_->Write(handle_, offset, data).status().WithContext("write " + path_);
  }
  std::optional<Result<uint64_t>> CopyFrom(Reader& from, uint64_t offset, uint64_t length) override {
    const auto* source = dynamic_cast<const ClusterReader*>(&from);
    if (source == nullptr || source->client() != client_) return std::nullopt;
    auto copied = client_->CopyRange(source->handle(), offset, handle_, offset, length);
    if (!copied.ok()) return copied.status().WithContext("copy to " + path_);
    end_ = std::max(end_, offset + *copied);
    return copied;
  }
  Status SetSize(uint64_t size) override {
    client::SetAttributes set;
    set.size = size;
    set.by_handle = handle_;  // the mode may forbid to write by now
    return client_->SetAttr(caller_, inode_, set).status().WithContext("truncate " + path_);
  }
  Status PunchHole(uint64_t offset, uint64_t length) override {
    return client_->Zero(handle_, offset, length, /*keep_size=*/true).WithContext("write " + path_);
  }
  Status Clone(Reader& from) override {
    const auto* source = dynamic_cast<const ClusterReader*>(&from);
    if (source == nullptr || source->client() != client_) return Writer::Clone(from);
    return ShareChunks(*client_, caller_, source->inode(), inode_).WithContext("clone to " + path_);
  }
  Status Clear() override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, client_->GetAttr(caller_, inode_));
    const Status capability = client_->GetXattr(caller_, inode_, client::kCapability).status();
    const bool capable = capability.ok();
    if (!capable && capability.code() != StatusCode::kNoAttribute) return capability.WithContext(path_);
    if (caller_.uid == 0) {  // root keeps the set-id bits
      if (capable) CAIRN_RETURN_IF_ERROR(client_->RemoveXattr(caller_, inode_, client::kCapability).WithContext(path_));
    } else if (capable || (entry.attr.mode & (S_ISUID | S_ISGID)) != 0) {
      client::SetAttributes change;
      change.kill_priv = true;
      CAIRN_RETURN_IF_ERROR(client_->SetAttr(caller_, inode_, change).status().WithContext(path_));
    }
    return SetSize(0);
  }
  Status SyncInCluster() override { return client_->Fsync(handle_, /*data_only=*/true).WithContext("sync " + path_); }
  Status Close() override {
    // The lock goes with the handle.
    const Status status = locked_ == Locked::kYes ? client_->Flush(handle_) : client_->Close(std::exchange(handle_, Handle::kNone));
    if (status.ok()) unsynced_->Add(inode_, end_ / chunk_bytes_ + 1);
    return status.WithContext("close " + path_);
  }

 private:
  Client* const client_;
  UnsyncedFiles* const unsynced_;
  const uint64_t chunk_bytes_;
  uint64_t end_ = 0;  // of what was written
  Handle handle_;
  const client::Caller caller_;
  const InodeId inode_;
  const std::string path_;
  const Locked locked_;
};

class ClusterTree final : public Tree {
 public:
  ClusterTree(Client* client, client::Caller caller)
      : client_(client), caller_(std::move(caller)), device_(DeviceOfCluster(client->Stats().cluster_id)) {
    caller_.umask = ProcessUmask();
  }

  Result<Info> Stat(const std::string& path, bool follow) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(path, follow));
    return Info{entry.attr, device_};
  }

  Status ForEach(const std::string& directory, const std::function<Status(const Listed&)>& visit) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(directory, true));
    const Status searchable = client_->Access(caller_, entry.attr.inode, X_OK);
    for (uint64_t cursor = 0;;) {
      auto page = client_->ReadDirectory(caller_, entry.attr.inode, cursor, 1000, /*with_attributes=*/true);
      if (!page.ok() || page->empty()) return page.status().WithContext(Name(directory));
      if (!searchable.ok()) return searchable.WithContext(Name(directory));
      cursor = page->back().cursor;
      for (client::DirectoryEntry& item : *page) {
        const Result<bool> present = CompleteEntry(*client_, caller_, item);
        if (present.ok() && !*present) continue;
        CAIRN_RETURN_IF_ERROR(visit({item.name, {KnownAttributes(item), device_}, present.ok() ? Status::Ok() : present.status().WithContext(Name(directory))}));
      }
    }
  }

  Status ForEachName(const std::string& directory, size_t limit, const std::function<void(const std::string&)>& visit) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(directory, true));
    for (uint64_t cursor = 0, seen = 0; seen < limit;) {
      const auto page = client_->ReadDirectory(caller_, entry.attr.inode, cursor, 1000, /*with_attributes=*/false);
      if (!page.ok() || page->empty()) return page.status().WithContext(Name(directory));
      for (const client::DirectoryEntry& item : *page) visit(item.name);
      cursor = page->back().cursor;
      seen += page->size();
    }
    return Status::Ok();
  }

  Result<std::string> ReadLink(const std::string& path) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(path, false));
    auto target = client_->ReadLink(caller_, entry.attr.inode);
    if (!target.ok()) return target.status().WithContext(Name(path));
    return target;
  }

  Result<std::unique_ptr<Reader>> Open(const std::string& path) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(path, true));
    auto handle = client_->Open(caller_, entry.attr.inode, {.read = true});
    if (!handle.ok()) return handle.status().WithContext(Name(path));
    return std::unique_ptr<Reader>(std::make_unique<ClusterReader>(client_, *handle, caller_, entry.attr.inode, Name(path)));
  }

  Result<std::unique_ptr<Writer>> Create(const std::string& path, uint32_t mode) override {
    CAIRN_ASSIGN_OR_RETURN(const auto parent, Parent(path));
    auto created = client_->Create(caller_, parent.parent, parent.name, {.mode = mode, .exclusive = true}, kWriteOnly);
    if (!created.ok()) return created.status().WithContext("create " + Name(path));
    return std::unique_ptr<Writer>(
        std::make_unique<ClusterWriter>(client_, &unsynced_, *created, caller_, Name(path), ClusterWriter::Locked::kNo));
  }

  Result<std::unique_ptr<Writer>> OpenForWriting(const std::string& path, bool follow) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(path, follow));
    const auto handle = client_->Open(caller_, entry.attr.inode, kWriteOnly);
    if (!handle.ok()) return handle.status().WithContext("open " + Name(path));
    return std::unique_ptr<Writer>(std::make_unique<ClusterWriter>(client_, &unsynced_, client::Created{entry, *handle}, caller_,
                                                                   Name(path), ClusterWriter::Locked::kNo));
  }

  Status CheckWritable(const std::string& path) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(path, true));
    return client_->Access(caller_, entry.attr.inode, W_OK).WithContext(Name(path));
  }

  Result<uint64_t> FreeBytes(const std::string& path) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(path, true));
    CAIRN_ASSIGN_OR_RETURN(const client::SpaceUsage usage, client_->StatFs(entry.attr.inode));
    return usage.available_bytes;
  }

  bool IsCluster() const override { return true; }
  bool AllChunkserversAreDown() override {
    const client::ClientStats stats = client_->Stats();
    return stats.servers_up == 0 && !stats.servers_down.empty();
  }

  Result<std::unique_ptr<Writer>> OpenPart(const std::string& path, uint32_t mode, const std::set<uint32_t>& owners) override {
    CAIRN_ASSIGN_OR_RETURN(const auto where, Parent(path));
    const std::string name = Name(path);
    for (;;) {
      auto part = client_->Create(caller_, where.parent, where.name, {.mode = mode, .exclusive = true}, kWriteOnly);
      if (part.code() == StatusCode::kAlreadyExists) {
        const auto found = client_->Lookup(caller_, where.parent, where.name);
        if (found.code() == StatusCode::kNotFound) continue;
        if (!found.ok()) return found.status().WithContext(name);
        CAIRN_RETURN_IF_ERROR(CheckPart(found->attr, owners, name));
        auto handle = client_->Open(caller_, found->attr.inode, kWriteOnly);
        if (handle.code() == StatusCode::kAccessDenied) {  // it has its final mode already, and only its final name was missing
          client::SetAttributes writable;
          writable.mode = mode;
          CAIRN_RETURN_IF_ERROR(client_->SetAttr(caller_, found->attr.inode, writable).status().WithContext(name));
          handle = client_->Open(caller_, found->attr.inode, kWriteOnly);
        }
        if (handle.code() == StatusCode::kStaleHandle) continue;
        if (!handle.ok()) return handle.status().WithContext("open " + name);
        part = client::Created{*found, *handle};
      }
      if (!part.ok()) return part.status().WithContext("create " + name);
      auto writer = std::make_unique<ClusterWriter>(client_, &unsynced_, *part, caller_, name, ClusterWriter::Locked::kYes);
      CAIRN_RETURN_IF_ERROR(Lock(*client_, part->handle, name));
      // The copy that had it may just have given it its final name.
      const auto named = client_->Lookup(caller_, where.parent, where.name);
      if (named.ok() && named->attr.inode == part->entry.attr.inode) return std::unique_ptr<Writer>(std::move(writer));
      if (!named.ok() && named.code() != StatusCode::kNotFound) return named.status().WithContext(name);
    }
  }

  Status Sync(const std::string& destination) override {
    const client::InterruptScope scope(Interrupted);
    return unsynced_.Sync().WithContext(Name(destination));
  }

  Status SyncEntry(const std::string& path) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(path, false));
    const InodeId inode = entry.attr.inode;
    if (entry.attr.type != FileType::kRegular) return client_->FsyncInode(inode).WithContext("sync " + Name(path));
    const Status synced = client::SyncOneFile(*client_, caller_, inode);
    return (synced.ok() ? client_->ReportRollbacks(caller_, inode) : synced).WithContext("sync " + Name(path));
  }

  Status Rename(const std::string& from, const std::string& to, IfExists if_exists) override {
    CAIRN_ASSIGN_OR_RETURN(const auto source, Parent(from));
    CAIRN_ASSIGN_OR_RETURN(const auto target, Parent(to));
    return client_->Rename(caller_, source.parent, source.name, target.parent, target.name,
                           if_exists == IfExists::kFail ? RENAME_NOREPLACE : 0)
        .WithContext("rename to " + Name(to));
  }
  Status Remove(const std::string& path) override {
    CAIRN_ASSIGN_OR_RETURN(const auto parent, Parent(path));
    return client_->Unlink(caller_, parent.parent, parent.name).WithContext("remove " + Name(path));
  }
  Status RemoveDirectory(const std::string& path) override {
    CAIRN_ASSIGN_OR_RETURN(const auto parent, Parent(path));
    deep_.Forget(path);
    return client_->Rmdir(caller_, parent.parent, parent.name).WithContext("remove " + Name(path));
  }
  Status MakeDirectory(const std::string& path, uint32_t mode) override {
    CAIRN_ASSIGN_OR_RETURN(const auto parent, Parent(path));
    Status made = client_->Mkdir(caller_, parent.parent, parent.name, mode).status();
    if (made.code() == StatusCode::kAlreadyExists && parent.parent == kRootInode && Resolve(path, false).code() == StatusCode::kNotFound)
      made = {made.code(), "it is a volume, which this copy does not enter from /; give it as the destination"};
    return made.WithContext("mkdir " + Name(path));
  }
  Status MakeSymlink(const std::string& path, const std::string& target) override {
    CAIRN_ASSIGN_OR_RETURN(const auto parent, Parent(path));
    return client_->Symlink(caller_, parent.parent, parent.name, target)
        .status()
        .WithContext("symlink " + Name(path));
  }
  Status MakeLink(const std::string& existing, const std::string& path) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(existing, false));
    CAIRN_ASSIGN_OR_RETURN(const auto parent, Parent(path));
    return client_->Link(caller_, entry.attr.inode, parent.parent, parent.name)
        .status()
        .WithContext("link " + Name(path));
  }
  Status MakeNode(const std::string& path, FileType type, uint32_t mode, uint64_t rdev) override {
    CAIRN_ASSIGN_OR_RETURN(const auto parent, Parent(path));
    return client_->Mknod(caller_, parent.parent, parent.name, type, mode, rdev)
        .status()
        .WithContext("mknod " + Name(path));
  }

  Status SetAttributes(const std::string& path, const client::SetAttributes& change) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(path, false));
    return client_->SetAttr(caller_, entry.attr.inode, change).status().WithContext("set attributes of " + Name(path));
  }

  Result<XattrMap> Xattrs(const std::string& path, bool follow, XattrFilter wanted) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(path, follow));
    const auto names = client_->ListXattr(caller_, entry.attr.inode);
    if (!names.ok()) return names.status().WithContext(Name(path));
    XattrMap all;
    for (const std::string& name : *names) {
      if (!wanted(name)) continue;
      auto value = client_->GetXattr(caller_, entry.attr.inode, name);
      // A local file system does not even list `trusted.` to those who may not read it.
      if (value.code() == StatusCode::kNoAttribute || (name.starts_with("trusted.") && IsRefusal(value.status()))) continue;
      if (!value.ok()) return value.status().WithContext(Name(path));
      all.emplace(name, *value);
    }
    return all;
  }
  Status SetXattr(const std::string& path, const std::string& name, const std::string& value) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(path, false));
    return client_->SetXattr(caller_, entry.attr.inode, name, value, 0)
        .WithContext("set extended attribute " + name + " of " + Name(path));
  }
  Status RemoveXattr(const std::string& path, const std::string& name) override {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, Resolve(path, false));
    return client_->RemoveXattr(caller_, entry.attr.inode, name).WithContext("remove extended attribute " + name + " of " + Name(path));
  }
  std::string Name(const std::string& path) const override { return "cairn:" + path; }

 private:
  static constexpr client::OpenFlags kWriteOnly{.read = false, .write = true};

  Result<Entry> Resolve(const std::string& path, bool follow) {
    if (const auto place = deep_.Parent(path)) {
      auto found = client_->Lookup(caller_, place->parent, place->name);
      if (!found.ok()) return found.status().WithContext(Name(path));
      if (!follow || found->attr.type != FileType::kSymlink) return found;
    }
    auto entry = client::ResolvePath(*client_, caller_, path, follow);
    if (!entry.ok()) return entry.status().WithContext(Name(path));
    return entry;
  }
  Result<client::ParentAndName> Parent(const std::string& path) {
    if (auto place = deep_.Parent(path)) return *std::move(place);
    auto parent = client::ResolveParent(*client_, caller_, path);
    if (!parent.ok()) return parent.status().WithContext(Name(path));
    return parent;
  }

  Client* const client_;
  client::Caller caller_;  // constant after construction
  const uint64_t device_;
  DeepPaths deep_{*client_, caller_};
  UnsyncedFiles unsynced_{client_, caller_};
};

}  // namespace

Status ShareChunks(Client& client, const client::Caller& caller, InodeId source, InodeId target) {
  proto::SnapshotRequest request;
  request.mutable_clone()->set_source(source.value());
  request.mutable_clone()->set_target(target.value());
  for (proto::SnapshotReply reply;;) {
    CAIRN_RETURN_IF_ERROR(client.SnapshotCall(caller, request, &reply));
    if (!reply.unfinished()) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(CheckInterrupted());
  }
}

std::unique_ptr<Tree> MakeClusterTree(client::Client* client) {
  return MakeClusterTree(client, CurrentCaller());
}

std::unique_ptr<Tree> MakeClusterTree(client::Client* client, const client::Caller& caller) {
  return std::make_unique<ClusterTree>(client, caller);
}

}  // namespace cairn::cli
