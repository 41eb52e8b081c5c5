#include "client/impl/write_behind_client.h"

#include <algorithm>
#include <cstring>

#include "client/permission.h"

// NOLINTBEGIN(clang-diagnostic-thread-safety-precise): each class's `queue_` is the same queue
namespace cairn::client {
namespace {

constexpr char kDefaultAclName[] = "system.posix_acl_default";
constexpr size_t kMostQueuedTargetBytes = 4095;

template <typename Ports>
Ports WithQueue(Ports ports, WriteBehind& behind) {
  ports.queue = &behind.queue;
  if constexpr (requires { ports.leases; }) ports.leases = &behind.leases;
  return ports;
}

Status FileWasDiscarded() {
  return {StatusCode::kIoError, "the file was queued, and has been discarded; see `cairn mount status`"};
}

std::optional<Result<Entry>> EntryOfMade(const std::optional<Result<Created>>& made) {
  if (!made) return std::nullopt;
  return made->ok() ? Result<Entry>((*made)->entry) : made->status();
}

}  // namespace

WriteBehind::WriteBehind(const Clock* clock, int64_t timeout_ms, DirectoryLeases::Ports of_leases,
                         ChangeSender::Ports of_sender, LocalChanges::Ports of_changes)
    : queue(clock, timeout_ms),
      leases(WithQueue(of_leases, *this)),
      sender(WithQueue(of_sender, *this)),
      changes(WithQueue(of_changes, *this)) {}

WriteBehindClient::WriteBehindClient(ClientParts parts)
    : ClientImpl(std::move(parts)), queue_(behind_->queue), changes_(behind_->changes) {
  behind_->sender.Start();
}

WriteBehindClient::~WriteBehindClient() {
  shutdown_.LimitWaits(write_timeout_ms_);
  const InterruptScope scope([this] { return shutdown_.GaveUp(); });
  behind_->sender.Stop();
}

Result<Overlay::Node*> WriteBehindClient::NodeOf(InodeId inode) {
  while (Overlay::Node* node = queue_.overlay().Find(inode)) {
    if (queue_.sound() && session_.LeasesValid()) return node;
    CAIRN_RETURN_IF_ERROR(queue_.Await(node->last));
  }
  if (!queue_.sound()) CAIRN_RETURN_IF_ERROR(queue_.Await(queue_.newest()));
  return nullptr;
}

Status WriteBehindClient::AwaitMade(InodeId inode) {
  const MutexLock lock(queue_.mu);
  const Overlay::Node* node = queue_.overlay().Find(inode);
  return node == nullptr ? Status::Ok() : queue_.Await(node->new_rights ? node->last : node->made_by);
}

Status WriteBehindClient::AwaitHandle(Handle handle) {
  const MutexLock lock(queue_.mu);
  const std::shared_ptr<QueuedFile> file = queue_.FileOf(handle);
  if (!file) return Status::Ok();
  const Overlay::Node* node = queue_.overlay().Find(file->inode);
  using enum QueuedFile::State;
  CAIRN_RETURN_IF_ERROR(queue_.AwaitUntil(node == nullptr ? 0 : node->made_by, [&] {
    return file->state == kAttached || file->state == kDiscarded;
  }));
  return file->state == kDiscarded ? FileWasDiscarded() : Status::Ok();
}

template <typename Call>
auto WriteBehindClient::Synchronously(std::vector<InodeId> inodes, const Call& call) -> decltype(call()) {
  const LocalChanges::Bypass bypass(changes_, std::move(inodes));
  CAIRN_RETURN_IF_ERROR(queue_.Drain());
  auto result = call();
  // It may still be applied, and the cache does not show it.
  if (result.code() == StatusCode::kInterrupted || result.code() == StatusCode::kTimeout)
    behind_->leases.StandBack();
  return result;
}

InodeId WriteBehindClient::SubdirectoryOf(const Caller& caller, InodeId parent, const std::string& name) {
  if (behind_->leases.count() == 0) return {};
  const Result<Entry> found = Lookup(caller, parent, name);
  return found.ok() && found->attr.type == FileType::kDirectory ? found->attr.inode : InodeId();
}

Result<Entry> WriteBehindClient::Lookup(const Caller& caller, InodeId parent, const std::string& name) {
  std::optional<InodeId> child;
  int64_t name_ns = 0;
  {
    const MutexLock lock(queue_.mu);
    CAIRN_ASSIGN_OR_RETURN(const Overlay::Node* const node, NodeOf(parent));
    if (node != nullptr) {
      const Verdict verdict = session_.rights().Check(node->attr, caller, kMayExecute);
      if (verdict == Verdict::kDenied)
        return Status(StatusCode::kAccessDenied, "no permission to search the directory");
      const bool plain = verdict == Verdict::kAllowed && CheckName(name).ok() && name != "." && name != "..";
      child = plain ? queue_.overlay().FindName(parent, name) : std::nullopt;
      if (child) name_ns = changes_.ExposeNames(*node);
      if (!child && (!plain || node->new_rights)) CAIRN_RETURN_IF_ERROR(queue_.Await(node->last));
    }
  }
  if (child && !*child) return Status(StatusCode::kNotFound, "no entry '" + name + "'");
  if (!child) {
    Result<Entry> found = ClientImpl::Lookup(caller, parent, name);
    // Changes inside a directory alter its attributes, but not its name.
    if (!found.ok() || found->attr.type != FileType::kDirectory || behind_->leases.count() == 0) return found;
    child = found->attr.inode;
    name_ns = found->entry_valid_ns;
  }
  CAIRN_ASSIGN_OR_RETURN(Entry entry, GetAttr(caller, *child));
  entry.entry_valid_ns = name_ns;
  return entry;
}

int64_t WriteBehindClient::NegativeValidNanos(InodeId parent) {
  const MutexLock lock(queue_.mu);
  if (!queue_.sound()) return 0;
  const Overlay::Node* node = queue_.overlay().Find(parent);
  return node != nullptr ? changes_.ExposeNames(*node) : ClientImpl::NegativeValidNanos(parent);
}

Result<Entry> WriteBehindClient::GetAttr(const Caller& caller, InodeId inode) {
  std::optional<Attributes> queued;
  {
    const MutexLock lock(queue_.mu);
    CAIRN_ASSIGN_OR_RETURN(const Overlay::Node* const node, NodeOf(inode));
    if (node != nullptr && node->whole) return changes_.EntryOf(*node);
    if (node != nullptr) queued = node->attr;
  }
  Result<Entry> entry = ClientImpl::GetAttr(caller, inode);
  if (!entry.ok() || !queued) return entry;
  entry->attr.nlink = queued->nlink;
  entry->attr.ctime = std::max(entry->attr.ctime, queued->ctime);
  return entry;
}

Status WriteBehindClient::Access(const Caller& caller, InodeId inode, uint32_t mask) {
  {
    const MutexLock lock(queue_.mu);
    CAIRN_ASSIGN_OR_RETURN(const Overlay::Node* const node, NodeOf(inode));
    const Verdict verdict = node != nullptr && node->whole ? session_.rights().Check(node->attr, caller, mask)
                                                           : Verdict::kAskMaster;
    if (verdict == Verdict::kAllowed) return Status::Ok();
    if (verdict == Verdict::kDenied) return {StatusCode::kAccessDenied, "permission denied"};
  }
  CAIRN_RETURN_IF_ERROR(AwaitMade(inode));
  return ClientImpl::Access(caller, inode, mask);
}

Result<std::string> WriteBehindClient::ReadLink(const Caller& caller, InodeId inode) {
  {
    const MutexLock lock(queue_.mu);
    CAIRN_ASSIGN_OR_RETURN(const Overlay::Node* const node, NodeOf(inode));
    if (node != nullptr && !node->target.empty()) return node->target;
  }
  CAIRN_RETURN_IF_ERROR(AwaitMade(inode));
  return ClientImpl::ReadLink(caller, inode);
}

Result<std::vector<DirectoryEntry>> WriteBehindClient::ReadDirectory(const Caller& caller, InodeId inode,
                                                                     uint64_t cursor, size_t max,
                                                                     bool with_attributes) {
  {
    // Only the master gives entries their cursors.
    const MutexLock lock(queue_.mu);
    CAIRN_ASSIGN_OR_RETURN(const Overlay::Node* const node, NodeOf(inode));
    if (node != nullptr) CAIRN_RETURN_IF_ERROR(queue_.Await(node->last));
  }
  const auto may_be_queued = [&](const DirectoryEntry& entry) {
    return entry.type == FileType::kDirectory && cache_.Lease(entry.inode).kind == LeaseKind::kWrite;
  };
  CAIRN_ASSIGN_OR_RETURN(auto page, ClientImpl::ReadDirectory(caller, inode, cursor, max, with_attributes));
  for (DirectoryEntry& entry : page) {
    if (may_be_queued(entry)) entry.entry.reset();
  }
  return page;
}

Result<InodeId> WriteBehindClient::ParentOf(const Caller& caller, InodeId directory) {
  CAIRN_RETURN_IF_ERROR(AwaitMade(directory));
  return ClientImpl::ParentOf(caller, directory);
}

Result<std::string> WriteBehindClient::ShownPath(InodeId inode) {
  CAIRN_RETURN_IF_ERROR(queue_.Drain());
  return ClientImpl::ShownPath(inode);
}

Status WriteBehindClient::CheckWithin(InodeId inode, InodeId directory) {
  CAIRN_RETURN_IF_ERROR(queue_.Drain());
  return ClientImpl::CheckWithin(inode, directory);
}

Result<std::string> WriteBehindClient::GetXattr(const Caller& caller, InodeId inode,
                                                const std::string& name) {
  // The kernel asks for these at each write. Others need a permission, or are computed by the master.
  if (name.starts_with("security.") || name.starts_with("system.posix_acl_")) {
    const MutexLock lock(queue_.mu);
    const Overlay::Node* node = queue_.overlay().Find(inode);
    if (node != nullptr && node->made_by != 0)
      return Status(StatusCode::kNoAttribute, "no attribute '" + name + "'");
  }
  CAIRN_RETURN_IF_ERROR(AwaitMade(inode));
  return ClientImpl::GetXattr(caller, inode, name);
}

Result<std::vector<std::string>> WriteBehindClient::ListXattr(const Caller& caller, InodeId inode) {
  {
    const MutexLock lock(queue_.mu);
    const Overlay::Node* node = queue_.overlay().Find(inode);
    if (node != nullptr && node->made_by != 0) return std::vector<std::string>();
  }
  return ClientImpl::ListXattr(caller, inode);
}

Result<SpaceUsage> WriteBehindClient::StatFs(InodeId inode) {
  CAIRN_RETURN_IF_ERROR(AwaitMade(inode));
  return ClientImpl::StatFs(inode);
}

Result<TreeUsage> WriteBehindClient::GetUsage(const Caller& caller, InodeId directory, UsageQuery query) {
  CAIRN_RETURN_IF_ERROR(queue_.Drain());
  return ClientImpl::GetUsage(caller, directory, query);
}

Result<PolicyPair> WriteBehindClient::GetPolicy(const Caller& caller, InodeId directory) {
  CAIRN_RETURN_IF_ERROR(AwaitMade(directory));
  return ClientImpl::GetPolicy(caller, directory);
}

Result<Entry> WriteBehindClient::SetAttr(const Caller& caller, InodeId inode, const SetAttributes& change) {
  if (auto decided = changes_.SetAttr(caller, inode, change)) return *std::move(decided);
  return Synchronously({inode}, [&] { return ClientImpl::SetAttr(caller, inode, change); });
}

Result<Created> WriteBehindClient::Create(const Caller& caller, InodeId parent, const std::string& name,
                                          CreateMode mode, OpenFlags flags) {
  if (auto made = changes_.Make(caller, parent, name, {FileType::kRegular, mode.mode, mode.exclusive, flags}))
    return *std::move(made);
  auto created =
      Synchronously({parent}, [&] { return ClientImpl::Create(caller, parent, name, mode, flags); });
  if (created.ok()) queue_.InheritLoss(parent, created->entry.attr.inode);
  return created;
}

Result<Entry> WriteBehindClient::Mkdir(const Caller& caller, InodeId parent, const std::string& name,
                                       uint32_t mode) {
  if (auto made = EntryOfMade(changes_.Make(caller, parent, name, {FileType::kDirectory, mode})))
    return *std::move(made);
  auto made = Synchronously({parent}, [&] { return ClientImpl::Mkdir(caller, parent, name, mode); });
  if (made.ok() && queue_.InheritLoss(parent, made->attr.inode)) {
    // `mkdir -p` may have made a discarded directory again, so `cairn sync` must fail for it too.
    const InodeId inode = made->attr.inode;
    if (behind_->leases.AskOnly(caller, inode)) evictor_.Release({{inode, cache_.Lease(inode).number}});
  }
  return made;
}

Result<Entry> WriteBehindClient::Mknod(const Caller& caller, InodeId parent, const std::string& name,
                                       FileType type, uint32_t mode, uint64_t rdev) {
  return Synchronously({parent}, [&] { return ClientImpl::Mknod(caller, parent, name, type, mode, rdev); });
}

Result<Entry> WriteBehindClient::Symlink(const Caller& caller, InodeId parent, const std::string& name,
                                         const std::string& target) {
  if (!target.empty() && target.size() <= kMostQueuedTargetBytes && target.find('\0') == std::string::npos) {
    if (auto made =
            EntryOfMade(changes_.Make(caller, parent, name, {.type = FileType::kSymlink, .target = target})))
      return *std::move(made);
  }
  return Synchronously({parent}, [&] { return ClientImpl::Symlink(caller, parent, name, target); });
}

Result<Entry> WriteBehindClient::Link(const Caller& caller, InodeId inode, InodeId new_parent,
                                      const std::string& new_name) {
  return Synchronously({inode, new_parent},
                       [&] { return ClientImpl::Link(caller, inode, new_parent, new_name); });
}

Status WriteBehindClient::Unlink(const Caller& caller, InodeId parent, const std::string& name) {
  if (auto decided = changes_.Remove(caller, parent, name, LocalChanges::Removal::kFile)) return *decided;
  return Synchronously({parent}, [&] { return ClientImpl::Unlink(caller, parent, name); });
}

Status WriteBehindClient::Rmdir(const Caller& caller, InodeId parent, const std::string& name) {
  if (auto decided = changes_.Remove(caller, parent, name, LocalChanges::Removal::kDirectory))
    return *decided;
  return Synchronously({parent, SubdirectoryOf(caller, parent, name)},
                       [&] { return ClientImpl::Rmdir(caller, parent, name); });
}

Status WriteBehindClient::Rename(const Caller& caller, InodeId parent, const std::string& name,
                                 InodeId new_parent, const std::string& new_name, uint32_t flags) {
  if (auto decided = changes_.Rename(caller, parent, name, new_parent, new_name, flags)) return *decided;
  const InodeId moved = SubdirectoryOf(caller, parent, name);
  return Synchronously(
      {parent, new_parent, moved, moved ? SubdirectoryOf(caller, new_parent, new_name) : InodeId()},
      [&] { return ClientImpl::Rename(caller, parent, name, new_parent, new_name, flags); });
}

Status WriteBehindClient::SetXattr(const Caller& caller, InodeId inode, const std::string& name,
                                   const std::string& value, uint32_t flags) {
  // `cp -a` sets these on everything.
  const auto rights = name == AbsentXattrs::kAccessAcl ? RightsOfMinimalAcl(value) : std::nullopt;
  const bool no_default = name == kDefaultAclName && value == std::string_view("\2\0\0\0", 4);
  if (flags == 0 && (rights || no_default)) {
    if (auto decided = changes_.SetPlainAcl(caller, inode, rights)) return *decided;
  }
  return Synchronously({inode}, [&] { return ClientImpl::SetXattr(caller, inode, name, value, flags); });
}

Status WriteBehindClient::RemoveXattr(const Caller& caller, InodeId inode, const std::string& name) {
  if (name == AbsentXattrs::kAccessAcl || name == kDefaultAclName) {
    if (auto decided = changes_.SetPlainAcl(caller, inode, std::nullopt)) return *decided;
  }
  return Synchronously({inode}, [&] { return ClientImpl::RemoveXattr(caller, inode, name); });
}

Result<PolicyPair> WriteBehindClient::SetPolicy(const Caller& caller, InodeId directory, const Policy& own) {
  return Synchronously({directory}, [&] { return ClientImpl::SetPolicy(caller, directory, own); });
}

Status WriteBehindClient::SnapshotCall(const Caller& caller, const proto::SnapshotRequest& request,
                                       proto::SnapshotReply* reply) {
  return Synchronously({}, [&] { return ClientImpl::SnapshotCall(caller, request, reply); });
}

Result<Handle> WriteBehindClient::Open(const Caller& caller, InodeId inode, OpenFlags flags) {
  const auto open = [&] { return ClientImpl::Open(caller, inode, flags); };
  if (flags.truncate) return Synchronously({inode}, open);
  {
    const MutexLock lock(queue_.mu);
    CAIRN_ASSIGN_OR_RETURN(const Overlay::Node* const node, NodeOf(inode));
    if (node != nullptr)
      CAIRN_RETURN_IF_ERROR(queue_.Await(node->attr.nlink == 0 ? node->last : node->made_by));
  }
  return open();
}

Result<size_t> WriteBehindClient::Read(Handle handle, uint64_t offset, std::span<std::byte> buffer,
                                       const std::optional<StatusFlags>& now) {
  CAIRN_RETURN_IF_ERROR(AwaitHandle(handle));
  return ClientImpl::Read(handle, offset, buffer, now);
}

Result<uint64_t> WriteBehindClient::Write(Handle handle, uint64_t offset, std::span<const std::byte> data,
                                          const std::optional<StatusFlags>& now) {
  if (!now || !(now->append || now->direct || now->sync || now->mapped)) {
    const MutexLock lock(queue_.mu);
    const std::shared_ptr<QueuedFile> file = queue_.FileOf(handle);
    if (file && file->state == QueuedFile::State::kBuffered && queue_.sound() &&
        offset <= file->data.size() && offset + data.size() <= ChangeQueue::kMostFileBytes &&
        queue_.HasRoomFor(data.size())) {
      constexpr uint64_t kBlockBytes = 4096;
      const size_t before = file->data.size();
      file->data.replace(offset, data.size(), reinterpret_cast<const char*>(data.data()), data.size());
      file->flushed = false;
      queue_.CountBytes(static_cast<int64_t>(file->data.size() - before));
      Attributes& attr = queue_.overlay().Find(file->inode)->attr;
      attr.size = file->data.size();
      attr.blocks_512 = (attr.size + kBlockBytes - 1) / kBlockBytes * (kBlockBytes / 512);
      attr.mtime = changes_.Touch(attr);
      return offset;
    }
  }
  CAIRN_RETURN_IF_ERROR(AwaitHandle(handle));
  return ClientImpl::Write(handle, offset, data, now);
}

void WriteBehindClient::WriteThen(Handle handle, uint64_t offset, std::span<const std::byte> data,
                                  Confirmed done) {
  if (Status ready = AwaitHandle(handle); !ready.ok()) return done([ready] { return ready; });
  ClientImpl::WriteThen(handle, offset, data, std::move(done));
}

Result<uint64_t> WriteBehindClient::CopyRange(Handle from, uint64_t from_offset, Handle to,
                                              uint64_t to_offset, uint64_t length) {
  for (const Handle handle : {from, to}) CAIRN_RETURN_IF_ERROR(AwaitHandle(handle));
  return ClientImpl::CopyRange(from, from_offset, to, to_offset, length);
}

Result<std::optional<uint64_t>> WriteBehindClient::Seek(Handle handle, uint64_t offset, bool data) {
  CAIRN_RETURN_IF_ERROR(AwaitHandle(handle));
  return ClientImpl::Seek(handle, offset, data);
}

Status WriteBehindClient::Zero(Handle handle, uint64_t offset, uint64_t length, bool keep_size) {
  CAIRN_RETURN_IF_ERROR(AwaitHandle(handle));
  return ClientImpl::Zero(handle, offset, length, keep_size);
}

Status WriteBehindClient::CheckQuota(Handle handle, uint64_t offset, uint64_t length) {
  CAIRN_RETURN_IF_ERROR(AwaitHandle(handle));
  return ClientImpl::CheckQuota(handle, offset, length);
}

std::optional<Status> WriteBehindClient::FlushQueued(Handle handle) {
  const MutexLock lock(queue_.mu);
  const std::shared_ptr<QueuedFile> file = queue_.FileOf(handle);
  if (!file || file->state == QueuedFile::State::kAttached) return std::nullopt;
  file->flushed = true;
  return file->state == QueuedFile::State::kDiscarded ? FileWasDiscarded() : Status::Ok();
}

Status WriteBehindClient::Flush(Handle handle) {
  const std::optional<Status> queued = FlushQueued(handle);
  return queued ? *queued : ClientImpl::Flush(handle);
}

void WriteBehindClient::FlushThen(Handle handle, Confirmed done) {
  const std::optional<Status> queued = FlushQueued(handle);
  if (!queued) return ClientImpl::FlushThen(handle, std::move(done));
  done(queued->ok() ? Remainder() : [failure = *queued] { return failure; });
}

Status WriteBehindClient::Close(Handle handle) {
  bool queued = false;
  {
    const MutexLock lock(queue_.mu);
    queued = queue_.FileOf(handle) != nullptr;
  }
  if (!queued) return ClientImpl::Close(handle);
  Status flushed = Flush(handle);
  {
    const MutexLock lock(queue_.mu);
    if (const std::shared_ptr<QueuedFile> file = queue_.FileOf(handle)) {
      file->closed = true;  // the sender closes the ordinary handle
      if (file->state == QueuedFile::State::kDiscarded) queue_.ForgetFile(handle);
      return flushed;
    }
  }
  const Status closed = ClientImpl::Close(handle);
  return flushed.ok() ? closed : flushed;
}

Status WriteBehindClient::Fsync(Handle handle, bool data_only) {
  CAIRN_RETURN_IF_ERROR(queue_.Drain());
  CAIRN_RETURN_IF_ERROR(AwaitHandle(handle));
  const Status synced = ClientImpl::Fsync(handle, data_only);
  const HandlePtr open = handles_.Find(handle);
  return synced.ok() && open ? queue_.TakeLoss(open->file->inode) : synced;
}

Status WriteBehindClient::FsyncInode(InodeId inode) {
  CAIRN_RETURN_IF_ERROR(queue_.Drain());
  CAIRN_RETURN_IF_ERROR(queue_.TakeLoss(inode));
  return ClientImpl::FsyncInode(inode);
}

Status WriteBehindClient::SyncAll() {
  const Status drained = StopQueueing();
  const Status synced = ClientImpl::SyncAll();
  CAIRN_RETURN_IF_ERROR(drained);
  CAIRN_RETURN_IF_ERROR(synced);
  return queue_.TakeLoss(InodeId());
}

Status WriteBehindClient::SyncEverything() {
  CAIRN_RETURN_IF_ERROR(queue_.Drain());
  CAIRN_RETURN_IF_ERROR(ClientImpl::SyncEverything());
  return queue_.TakeLoss(InodeId());
}

// Whoever gets the lock next must find what was done under it, even if this mount dies.
uint64_t WriteBehindClient::BeginLock(const LockRequest& request, LockDone done) {
  LockRequest asked = request;
  // Without a handle the request fails. An unlock must not, or the lock would stay.
  if (const Status drained = queue_.Drain(); !drained.ok() && request.kind != LockKind::kUnlock) {
    asked.handle = Handle::kNone;
    done = [inner = std::move(done), drained](const Status&) { inner(drained); };
  }
  return ClientImpl::BeginLock(asked, std::move(done));
}

Result<std::optional<LockHolder>> WriteBehindClient::TestLock(const Caller& caller,
                                                              const LockRequest& request) {
  CAIRN_RETURN_IF_ERROR(AwaitHandle(request.handle));
  return ClientImpl::TestLock(caller, request);
}

Status WriteBehindClient::ReleaseRecordLocks(Handle handle, uint64_t owner) {
  if (MayBeLocked(handle)) (void)queue_.Drain();
  return ClientImpl::ReleaseRecordLocks(handle, owner);
}

void WriteBehindClient::ReleaseHandleLocks(Handle handle, uint64_t flock_owner) {
  if (MayBeLocked(handle)) (void)queue_.Drain();
  ClientImpl::ReleaseHandleLocks(handle, flock_owner);
}

Status WriteBehindClient::StopQueueing() {
  behind_->leases.StandBack();
  CAIRN_RETURN_IF_ERROR(queue_.Drain());
  behind_->leases.Lower(DirectoryLeases::Which::kAll);
  return Status::Ok();
}

void WriteBehindClient::Suspend() {
  (void)StopQueueing();  // it fails only when interrupted, or without a master
  ClientImpl::Suspend();
}

ClientStats WriteBehindClient::Stats() {
  ClientStats stats = ClientImpl::Stats();
  queue_.AddStats(&stats);
  stats.leased_directories = behind_->leases.count();
  return stats;
}

}  // namespace cairn::client
// NOLINTEND(clang-diagnostic-thread-safety-precise)
