#include "fuse/file_system.h"

#include <cerrno>

#include "fuse/inodes/file_handles.h"

namespace cairn::fuse {
namespace {

void Init(void* user_data, fuse_conn_info* connection) {
  auto& fs = *static_cast<FileSystem*>(user_data);
  const auto want = [connection](unsigned capability, bool on) {
    if (on && (connection->capable & capability) != 0) connection->want |= capability;
    if (!on) connection->want &= ~capability;
  };
  // Coherence comes from leases: pages go when the client says so, not when the kernel thinks that times look
  // different.
  want(FUSE_CAP_AUTO_INVAL_DATA, false);
  want(FUSE_CAP_EXPLICIT_INVAL_DATA, true);
  // Write-behind is the client's, under a write lease.
  want(FUSE_CAP_WRITEBACK_CACHE, false);
  // The kernel asks for ACLs and decides by them as on a local file system (it implies default_permissions); the master decides
  // again. The umask is left to the master, which alone knows whether a default ACL takes its place.
  want(FUSE_CAP_POSIX_ACL, true);
  want(FUSE_CAP_DONT_MASK, true);
  want(FUSE_CAP_EXPORT_SUPPORT, true);  // see file_handles.h
  want(FUSE_CAP_PARALLEL_DIROPS, true);
  want(FUSE_CAP_READDIRPLUS, true);
  want(FUSE_CAP_READDIRPLUS_AUTO, true);
  want(FUSE_CAP_ATOMIC_O_TRUNC, true);
  want(FUSE_CAP_ASYNC_READ, true);
  // Locks are the cluster's, not this kernel's.
  want(FUSE_CAP_POSIX_LOCKS, true);
  want(FUSE_CAP_FLOCK_LOCKS, true);
  // See caller_watch.h and write_order.h for what this requires.
  want(FUSE_CAP_ASYNC_DIO, true);
  want(FUSE_CAP_CACHE_SYMLINKS, true);  // the target of a symbolic link never changes
  // Measured: splicing gains nothing here, since data is checksummed and sent from user memory anyway.
  want(FUSE_CAP_SPLICE_READ, false);
  want(FUSE_CAP_SPLICE_WRITE, false);
  want(FUSE_CAP_SPLICE_MOVE, false);
  connection->max_write = 1 << 20;
  connection->max_background = 64;
  connection->congestion_threshold = 48;
  connection->time_gran = 1;
  constexpr unsigned kLinux66 = 39;  // the minor version of its protocol
  fs.SetDirectDropsPages(connection->proto_minor >= kLinux66);
}

}  // namespace

FileSystem& FileSystemOf(fuse_req_t req) { return *static_cast<FileSystem*>(fuse_req_userdata(req)); }

namespace {

client::Caller LocalCaller(fuse_req_t req) {
  const fuse_ctx* context = fuse_req_ctx(req);
  return {.uid = context->uid, .gid = context->gid, .pid = context->pid, .groups = {}, .umask = context->umask, .from_kernel = true};
}

}  // namespace

client::Caller CallerOf(fuse_req_t req) { return FileSystemOf(req).ids().ToCluster(LocalCaller(req)); }

Result<client::Caller> CreatorOf(fuse_req_t req) {
  const client::Caller local = LocalCaller(req);
  CAIRN_RETURN_IF_ERROR(FileSystemOf(req).ids().MayCreate(local));
  return FileSystemOf(req).ids().ToCluster(local);
}

KernelSizes::Fetch AttributesFor(fuse_req_t req, InodeId inode) {
  return [req, inode] { return FileSystemOf(req).client().GetAttr(CallerOf(req), inode); };
}

void FileSystem::Forget(InodeId inode, uint64_t count) {
  if (!counts().Remove(inode, count)) return;
  sizes_.Forgotten(inode);
  client_->Forget(inode);
}

std::optional<KeptInode> FileSystem::Removed(InodeId inode, const Status& failure) {
  // An open file that the master no longer has is lost, which its program must learn.
  if (failure.code() != StatusCode::kStaleHandle || inode == options_.root || sizes_.IsOpen(inode)) return std::nullopt;
  return counts().Kept(inode);
}

struct stat FileSystem::StatOf(const client::Attributes& attr, fuse_ino_t ino) const {
  kernel_cache_.counts().OfferShown(ino, attr);
  kernel_cache_.counts().Keep(attr);
  return ToStat(ids().ToLocal(attr), ino);
}

void FileSystem::SetClient(client::Client& client, InodeId root) {
  client_ = &client;
  losses_.SetClient(&client);
  options_.root = root;
  interrupted_locks_ = std::make_unique<InterruptedLocks>(client);
  retried_paths_ = std::make_unique<RetriedPaths>(client);
  deferred_ = std::make_unique<DeferredAnswers>(client);
  first_contact_.SetMade();
}

void FileSystem::SetStarting(bool starting) { starting_ = starting; }

void FileSystem::AwaitStarted() const {
  // Bounded, because the start needs a thread too.
  for (int waited_ms = 0; starting_ && waited_ms < 2'000; ++waited_ms) {
    client::AboutToWait(client::Awaited::kMaster);
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

client::ClientStats FileSystem::Stats() {
  if (first_contact_.made()) return client_->Stats();
  return {.state = first_contact_.State()};
}

void FileSystem::EndWaitsAfter(int64_t delay_ms) {
  const int64_t end_ns = NowNanos() + delay_ms * kNanosPerMilli;
  for (int64_t known = waits_end_ns_.load(); end_ns < known && !waits_end_ns_.compare_exchange_weak(known, end_ns);) {
  }
}

const fuse_lowlevel_ops& FileSystem::Operations() {
  static const fuse_lowlevel_ops kOperations = [] {
    fuse_lowlevel_ops ops{};
    ops.init = Init;
    AddNameOperations(ops);
    AddAttributeOperations(ops);
    AddFileOperations(ops);
    AddDirectoryOperations(ops);
    AddLockOperations(ops);
    AddXattrOperations(ops);
    return ops;
  }();
  return kOperations;
}

fuse_entry_param FileSystem::TellEntry(const client::Entry& entry, std::optional<uint64_t> moment) {
  const InodeId inode = entry.attr.inode;
  // Counted before the reply: a forget may follow it at once. And before one looks whether it has changed: see kernel_cache.h.
  counts().Add(inode);
  stale_pages_.BeforeAttributes(inode);
  if (!sizes_.Offer(entry.attr)) moment = kNotKept;
  fuse_entry_param param{};
  param.ino = ToIno(inode);
  param.generation = param.ino == FUSE_ROOT_ID ? 0 : HandleGeneration(entry.attr);  // the kernel made the root with 0
  param.attr = StatOf(entry.attr, param.ino);
  if (entry.attr.type == client::FileType::kSymlink) counts().KeepLinkTarget(inode, client_->CachedLinkTarget(inode).value_or(""));
  param.attr_timeout = moment && !kernel_cache_.ChangedSince(inode, *moment) ? ToSeconds(entry.valid_ns) : 0;
  return param;
}

void FileSystem::ReplyError(fuse_req_t req, const char* operation, InodeId inode, const Status& status) {
  if (status.code() == StatusCode::kStaleHandle) (void)retried_paths_->Refused(fuse_req_ctx(req)->pid);
  if (!ErrorLog::IsOrdinary(status.code())) errors_.Report(operation, inode, status);
  RequestScope::NoteFailure(req);
  // Programs retry after EINTR, or take it for a successful close.
  const bool abandoned = status.code() == StatusCode::kInterrupted && WaitsEnded();
  fuse_reply_err(req, abandoned ? EIO : StatusCodeToErrno(status.code()));
}

void FileSystem::ReplyNameError(fuse_req_t req, const char* operation, InodeId directory, const Status& status) {
  if (status.code() != StatusCode::kStaleHandle) return ReplyError(req, operation, directory, status);
  fuse_reply_err(req, retried_paths_->Refused(fuse_req_ctx(req)->pid) ? ESTALE : ENOENT);
}

void FileSystem::ReplyStatus(fuse_req_t req, const char* operation, InodeId inode, const Status& status) {
  if (status.ok()) {
    fuse_reply_err(req, 0);
  } else {
    ReplyError(req, operation, inode, status);
  }
}

void FileSystem::ReplyEntry(fuse_req_t req, const client::Entry& entry, std::optional<uint64_t> moment) {
  const fuse_entry_param param = TellEntry(entry, moment);
  if (fuse_reply_entry(req, &param) != 0) Forget(entry.attr.inode, 1);
}

void FileSystem::Export(proto::KernelHandover* record) {
  kernel_cache_.Export(record);
  gate_.Export(record);
  bound_files_.Export(record);
  copy_ups_.Export(record);
  losses_.Export(record);
  shared_mappings_.Export(record);
  stale_pages_.Export(record);
  sizes_.Export(record);
}

void FileSystem::Import(const proto::KernelHandover& record) {
  kernel_cache_.Import(record);
  gate_.Import(record);
  bound_files_.Import(record);
  copy_ups_.Import(record);
  losses_.Import(record);
  shared_mappings_.Import(record);
  stale_pages_.Import(record);
  sizes_.Import(record);
}

}  // namespace cairn::fuse
