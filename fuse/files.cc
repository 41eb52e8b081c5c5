// create, open, read, write, flush, release, fsync, fallocate, lseek, copy_file_range.
#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fuse.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "client/lent_read.h"
#include "fuse/file_system.h"
#include "fuse/kernel_protocol.h"
#include "fuse/permissions/checked_client.h"
#include "fuse/privileges.h"
#include "fuse/writes/served_write.h"

namespace cairn::fuse {
namespace {

// What an answer to copy_file_range can count, in whole pages of up to 64 KiB.
constexpr size_t kMaxCopyBytes = UINT32_MAX / 65536 * 65536;
// Files of at most so much the kernel copies from its pages: one request at most to read them, none that waits to write them. Chunkservers
// would be asked for holes, to stage the bytes, and to write them, one after the other.
constexpr uint64_t kMaxPageCopyBytes = 128u << 10;

// Opened so, or set by fcntl(2) since.
bool PastPages(const fuse_file_info* file) { return (file->fh & kPastPages) != 0 || (file->flags & O_DIRECT) != 0; }

void SetHandle(FileSystem& fs, fuse_file_info* file, InodeId inode, client::Handle handle) {
  file->fh = static_cast<uint64_t>(handle);
  fs.sizes().Opened(inode);
  if ((file->flags & O_DIRECT) != 0) fs.sizes().MarkDirect(inode);
  if (fs.client().OpenedShared(handle)) fs.sizes().MarkShared(inode);
  file->keep_cache = fs.client().MayKeepCache(handle) ? 1 : 0;
  // The client appends where the file ends; the kernel would fill its pages where it believes the end to be, which other mounts move.
  const bool appends = (file->flags & O_APPEND) != 0 && (file->flags & O_ACCMODE) != O_RDONLY;
  if (appends) {
    fs.stale_pages().OpenedToAppend(inode);
    file->fh |= kToAppend;
  }
  // Likewise for what others are changing: its pages would be dropped again at once.
  const bool shared = DirectMayBeMapped() && (fs.client().OpenedShared(handle) || fs.stale_pages().Appends(inode));
  // Before Linux 6.6 such a descriptor cannot be mapped, which does not matter for a write-only one.
  file->direct_io = (appends || shared) && (fs.direct_drops_pages() || (file->flags & O_ACCMODE) == O_WRONLY) ? 1 : 0;
  if (file->direct_io != 0) file->fh |= kPastPages;
  const bool may_be_mapped = file->direct_io == 0 || DirectMayBeMapped();
  if ((file->flags & O_ACCMODE) == O_RDWR && may_be_mapped) fs.shared_mappings().Opened(inode, file->fh);
}

void Unset(FileSystem& fs, InodeId inode, const fuse_file_info* file) {
  fs.sizes().Released(inode);
  fs.shared_mappings().Released(file->fh);
  fs.append_calls().Released(inode, file->fh);
  if ((file->fh & kToAppend) != 0) fs.stale_pages().ClosedToAppend(inode);
}

// Nobody will release a handle whose reply did not arrive.
void CloseUnclaimed(FileSystem& fs, RequestScope& scope, InodeId inode, const fuse_file_info* file) {
  scope.Replied();
  Unset(fs, inode, file);
  const Status closed = fs.client().Close(HandleOf(file));
  if (!closed.ok() && !ErrorLog::IsOrdinary(closed.code())) fs.errors().Report("close", inode, closed);
}

void Create(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, fuse_file_info* file) {
  FileSystem& fs = FileSystemOf(req);
  RequestScope scope(req);
  fs.AwaitStarted();
  const InodeId directory = fs.ToInode(parent);
  const auto caller = CreatorOf(req);
  if (!caller.ok()) return fs.ReplyError(req, "create", directory, caller.status());
  const uint64_t moment = fs.kernel_cache().Moment();
  const auto created = CheckedClient(fs).Create(*caller, directory, name,
                                          {.mode = mode & 07777, .exclusive = (file->flags & O_EXCL) != 0},
                                          ToOpenFlags(file->flags));
  if (!created.ok()) {
    // Made meanwhile, and the kernel has to follow it or check its permissions: it looks again.
    if (created.code() == StatusCode::kAlreadyExists && (file->flags & O_EXCL) == 0)
      return fs.ReplyError(req, "create", directory, Status(StatusCode::kStaleHandle, "another file has taken the name"));
    return fs.ReplyNameError(req, "create", directory, created.status());
  }
  const InodeId inode = created->entry.attr.inode;
  SetHandle(fs, file, inode, created->handle);
  const KernelSizes::Call call{inode, fuse_req_ctx(req)->pid};
  auto answer = fs.sizes().Impose(call, created->entry, moment, AttributesFor(req, inode));
  const fuse_entry_param param = fs.TellEntry(answer.entry, moment);
  if ((file->flags & O_TRUNC) != 0) answer.pending = fs.sizes().Truncated(call, 0, moment);
  if (fuse_reply_create(req, &param, file) != 0) {
    CloseUnclaimed(fs, scope, inode, file);
    fs.Forget(inode, 1);
  }
}

// Writers of a file opened with O_DIRECT need not take turns in the kernel: each waits for its own replicas, and ranges that overlap
// are ordered by the client. The library of this system has no name for that flag, so the reply is made by hand (linux/fuse.h).
// Before Linux 6.6 the kernel refuses shared mappings of such a descriptor (docs/reference/posix.md).
int ReplyOpen(FileSystem& fs, fuse_req_t req, const fuse_file_info* file) {
  const bool direct_writer = (file->flags & O_DIRECT) != 0 && (file->flags & O_ACCMODE) != O_RDONLY &&
                             fs.direct_drops_pages();
  if (!direct_writer) return fuse_reply_open(req, file);
  if (!DirectMayBeMapped()) fs.shared_mappings().Released(file->fh);
  fuse_open_out reply{};
  reply.fh = file->fh;
  reply.open_flags = FOPEN_DIRECT_IO | FOPEN_PARALLEL_DIRECT_WRITES | (file->keep_cache != 0 ? FOPEN_KEEP_CACHE : 0);
  return fuse_reply_buf(req, reinterpret_cast<const char*>(&reply), sizeof reply);
}

void Open(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  FileSystem& fs = FileSystemOf(req);
  RequestScope scope(req);
  fs.AwaitStarted();
  const InodeId inode = fs.ToInode(ino);
  const uint64_t moment = fs.kernel_cache().Moment();
  const auto handle = CheckedClient(fs).Open(CallerOf(req), inode, ToOpenFlags(file->flags));
  if (!handle.ok()) return fs.ReplyError(req, "open", inode, handle.status());
  SetHandle(fs, file, inode, *handle);
  const KernelSizes::Call call{inode, fuse_req_ctx(req)->pid};
  ReplyWatch::Pending pending;
  if ((file->flags & O_TRUNC) != 0) {
    pending = fs.sizes().Truncated(call, 0, moment);
  } else if (const auto settled = fs.sizes().Settle(call, KernelSizes::Purpose::kOpen, AttributesFor(req, inode)); !settled.ok()) {
    fs.ReplyError(req, "open", inode, settled.status());
    return CloseUnclaimed(fs, scope, inode, file);
  }
  if (ReplyOpen(fs, req, file) != 0) CloseUnclaimed(fs, scope, inode, file);
}

// Reused by the requests of one thread: fresh memory is slow to touch for the first time.
std::span<std::byte> ReadBuffer(size_t size) {
  thread_local std::unique_ptr<std::byte[]> buffer;
  thread_local size_t capacity = 0;
  if (capacity < size) {
    buffer = std::make_unique_for_overwrite<std::byte[]>(size);
    capacity = size;
  }
  return {buffer.get(), size};
}

void Read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset, fuse_file_info* file) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  // Only reads for a program name their owner, not those that fill a page, which may also be one of a mapping.
  if (file->lock_owner == 0) fs.stale_pages().Reading(fs.ToInode(ino));
  const bool shared_memory = file->lock_owner == 0 && fs.shared_mappings().Filled(fs.ToInode(ino));
  const std::span<std::byte> buffer = ReadBuffer(size);
  client::LentRead lent(buffer);
  const auto at = static_cast<uint64_t>(offset);
  client::StatusFlags flags = ToStatusFlags(file->flags);
  flags.uncached = (file->fh & kPastPages) != 0 && !flags.direct && file->lock_owner != 0;
  const auto read = [&] { return fs.client().Read(HandleOf(file), at, buffer, flags); };
  ReplyWatch::Pending pending;
  const auto got = file->lock_owner == 0 ? fs.sizes().Fill({fs.ToInode(ino), fuse_req_ctx(req)->pid}, at, buffer, std::cref(read), &pending) : read();
  Status filled = got.status();
  if (shared_memory) {
    for (const uint64_t mappable : fs.shared_mappings().HandlesOf(fs.ToInode(ino))) {
      if (filled.ok()) filled = fs.losses().AtFill(HandleOf(file), HandleOf(mappable));
    }
  }
  if (!filled.ok()) return fs.ReplyError(req, "read", fs.ToInode(ino), filled);
  std::vector<iovec> parts = lent.Parts(*got);
  if (parts.empty()) parts.push_back({buffer.data(), 0});  // libfuse passes the array to memcpy
  fuse_reply_iov(req, parts.data(), static_cast<int>(parts.size()));
}

// What a write is answered by, and has to be known for that.
struct WriteAnswer {
  fuse_req_t req;
  InodeId inode;
  client::Handle handle;
  bool writes_back;
  size_t size;
  bool direct;
  std::shared_ptr<StalePages::Write> past_pages;
  KernelSizes::Extension extension;

  bool operator()(const Status& written, bool may_wait) const {
    FileSystem& fs = FileSystemOf(req);
    const bool stale_size = written.code() == StatusCode::kStaleHandle;
    if (!may_wait && (stale_size || fs.sizes().EndMayWait(inode, extension))) return false;
    if (past_pages != nullptr && !past_pages->End(may_wait)) return false;
    // The kernel drops the attributes when an asynchronous write is submitted, and may have asked again since.
    if (direct) fs.kernel_cache().InvalidateInode(inode, /*data=*/false);
    if (written.ok()) {
      const auto pending = fs.sizes().EndExtension({inode, fuse_req_ctx(req)->pid}, extension);
      fuse_reply_write(req, size);
      return true;
    }
    fs.sizes().FailExtension(inode, extension);
    // The kernel would report a refused page at the first close of any process, and at no other.
    if (writes_back && fs.client().NoteLostWrite(handle, written)) {
      fs.errors().Report("write of mapped pages", inode, written);
      fuse_reply_write(req, size);
      return true;
    }
    (void)fs.losses().AtWrite(handle);  // the program's next attempt does not fail for the same loss
    // So that the program's next attempt works.
    if (stale_size) (void)fs.sizes().Settle({inode, fuse_req_ctx(req)->pid}, KernelSizes::Purpose::kStat, AttributesFor(req, inode));
    fs.ReplyError(req, "write", inode, written);
    return true;
  }
};

// Order matters only for writes that grow the file.
Status AwaitWriteTurn(FileSystem& fs, const client::Caller& caller, InodeId inode, const client::StatusFlags& flags) {
  const WriteOrder::Piece* piece = ServedPiece();
  if (piece == nullptr || !fs.write_order().MayFollowAnother(*piece)) return Status::Ok();
  if (!flags.append) {
    CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, fs.client().GetAttr(caller, inode));
    if (piece->offset <= entry.attr.size) return Status::Ok();
  }
  return fs.write_order().AwaitTurn(*piece);
}

void Write(fuse_req_t req, fuse_ino_t ino, const char* data, size_t size, off_t offset,
           fuse_file_info* file) {
  FileSystem& fs = FileSystemOf(req);
  RequestScope scope(req);
  const InodeId inode = fs.ToInode(ino);
  const auto at = static_cast<uint64_t>(offset);
  const std::span bytes(reinterpret_cast<const std::byte*>(data), size);
  client::StatusFlags flags = ToStatusFlags(file->flags);
  flags.mapped = file->writepage != 0;
  // What the kernel writes back is no older than its pages, and waits for them.
  const bool past_pages = PastPages(file) && file->writepage == 0;
  if (!PastPages(file)) fs.shared_mappings().Filled(inode);
  if (file->writepage != 0 && fs.client().MayBeLocked(HandleOf(file))) fs.shared_mappings().SharedUnderLock(inode);
  if (flags.direct) fs.sizes().MarkDirect(inode);
  const uint64_t end = flags.append ? StalePages::kFileEnd : at + size;
  // Writing pages back never moves the kernel's size.
  const KernelSizes::Extension extension{.offset = at, .end = file->writepage == 0 ? at + size : 0, .through_pages = file->lock_owner == 0};
  // The guard knows the later parts of a split write by the one before.
  const bool ordered = fs.options().append_guard && flags.direct && ServedPiece() != nullptr && fs.sizes().IsShared(inode);
  Status ready = ordered && file->writepage == 0 ? fs.write_order().AwaitTurn(*ServedPiece()) : Status::Ok();
  const bool may_append = fs.sizes().MayBeAppend(inode, extension);
  fs.sizes().BeginExtension(inode, extension, flags.direct ? bytes.first(0) : bytes);  // a direct write may outlive its buffer
  const WriteAnswer answer{req, inode, HandleOf(file), file->writepage != 0, size,
                           flags.direct,
                           past_pages ? std::make_shared<StalePages::Write>(fs.stale_pages(), inode, at, end) : nullptr, extension};
  if (past_pages && (file->fh & kPastPages) != 0 && !fs.direct_drops_pages()) fs.sizes().DropPagesBeforeWrite(inode, at, at + size);
  const client::Caller caller = CallerOf(req);
  // A page that is refused is lost as well, and no program waits for its answer.
  if (ready.ok() && file->writepage == 0) ready = fs.losses().AtWrite(HandleOf(file));
  if (ready.ok()) ready = DropPrivileges(fs, caller, inode, WriteDropsSetId());
  if (ready.ok()) ready = AwaitWriteTurn(fs, caller, inode, flags);
  const WriteOrder::Piece* append = flags.append ? ServedPiece() : nullptr;
  if (ready.ok() && append != nullptr) ready = fs.write_order().CheckAppend(*append);
  std::optional<ServedWrite> origin;
  if (file->writepage == 0) {
    if (fuse_req_ctx(req)->pid == 0) fs.append_calls().hidden().Check(0);
    // Only requests that bypass the page cache name a lock owner.
    origin.emplace(fs.append_calls(), fs.write_order(), fs.sizes(),
                   WriteRequest{.inode = inode, .handle = file->fh, .thread = fuse_req_ctx(req)->pid, .offset = at, .size = size,
                                .through_cache = file->lock_owner == 0, .may_be_async = flags.direct, .may_append = may_append,
                                .guarded = fs.options().append_guard});
  }
  if (ready.ok() && flags.direct && !flags.sync && !flags.append && OthersAreAtWork()) {
    const auto hand_over = [&](client::Confirmed done) { fs.client().WriteThen(HandleOf(file), at, bytes, std::move(done)); };
    if (fs.deferred().Defer(req, scope, hand_over, answer)) return EndWriteTurn(fs);
  }
  const Result<uint64_t> placed = ready.ok() ? fs.client().Write(HandleOf(file), at, bytes, flags) : Result<uint64_t>(ready);
  const Status& written = placed.status();
  origin.reset();
  if (placed.ok() && *placed != at && extension.through_pages) fs.sizes().Misplaced(inode, at, at + size);
  if (!written.ok() && append != nullptr) fs.write_order().NoteFailedAppend(*append, size, written);
  // The kernel keeps refused pages as clean ones. They are dropped after the answer, which dropping waits for.
  std::optional<StalePages::Write> refused;
  if (file->writepage != 0 && written.code() == StatusCode::kQuotaExceeded) {
    refused.emplace(fs.stale_pages(), inode, at, at + size);
    fs.stale_pages().Reading(inode);
  }
  answer(written, /*may_wait=*/true);
}

void Flush(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  FileSystem& fs = FileSystemOf(req);
  RequestScope scope(req);
  const auto answer = [&fs, req, inode = fs.ToInode(ino), handle = HandleOf(file), owner = file->lock_owner](const Status& status, bool may_wait) {
    if (!may_wait && fs.losses().Any(handle)) return false;
    fs.ReplyStatus(req, "close", inode, may_wait ? fs.losses().AtClose(handle, fuse_req_ctx(req)->pid, owner, status) : status);
    return true;
  };
  fs.append_calls().Closing(fs.ToInode(ino), fuse_req_ctx(req)->pid);
  if (OthersAreAtWork() && !fs.client().MayBeLocked(HandleOf(file))) {
    const auto hand_over = [&](client::Confirmed done) { fs.client().FlushThen(HandleOf(file), std::move(done)); };
    if (fs.deferred().Defer(req, scope, hand_over, answer)) return;
  }
  // What the process wrote goes first, then whoever waits for its locks may have them.
  const Status flushed = fs.client().Flush(HandleOf(file));
  const Status released = fs.client().ReleaseRecordLocks(HandleOf(file), file->lock_owner);
  answer(flushed.ok() ? released : flushed, true);
}

void Release(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  FileSystem& fs = FileSystemOf(req);
  // The kernel ignores the answer, but counts the request against its limit of background requests.
  const client::InterruptScope limit([&fs, until_ns = fs.NowNanos() + kUnobservedCloseNanos] { return fs.WaitsEnded() || fs.NowNanos() >= until_ns; });
  Unset(fs, fs.ToInode(ino), file);
  fs.client().ReleaseHandleLocks(HandleOf(file), file->flock_release ? file->lock_owner : 0);
  const Status unheard = fs.losses().AtRelease(HandleOf(file));  // for the log
  const Status closed = fs.client().Close(HandleOf(file));
  fs.ReplyStatus(req, "release", fs.ToInode(ino), unheard.ok() ? closed : unheard);
}

void Fsync(fuse_req_t req, fuse_ino_t ino, int data_only, fuse_file_info* file) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const Status status = fs.losses().AtSync(HandleOf(file), fuse_req_ctx(req)->pid, fs.client().Fsync(HandleOf(file), data_only != 0));
  if (status.ok()) fs.errors().Clear(fs.ToInode(ino));
  fs.ReplyStatus(req, "fsync", fs.ToInode(ino), status);
}

// Growing without data: a hole. Nothing is reserved on the chunkservers; a full cluster is reported by write
// and close.
Status Extend(FileSystem& fs, const client::Caller& caller, InodeId inode, client::Handle handle, uint64_t size) {
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, fs.client().GetAttr(caller, inode));
  if (entry.attr.size >= size) return Status::Ok();
  client::SetAttributes change;
  change.size = size;
  change.by_handle = handle;
  change.only_grow = true;  // a writer on another mount may be faster
  return fs.client().SetAttr(caller, inode, change).status();
}

void Fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t offset, off_t length, fuse_file_info* file) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const InodeId inode = fs.ToInode(ino);
  const auto from = static_cast<uint64_t>(offset);
  const auto bytes = static_cast<uint64_t>(length);
  Status status = mode == FALLOC_FL_KEEP_SIZE ? Status::Ok() : DropPrivileges(fs, CallerOf(req), inode);
  if (status.ok() && (mode & ~(FALLOC_FL_KEEP_SIZE | FALLOC_FL_ZERO_RANGE)) == 0)
    status = fs.client().CheckQuota(HandleOf(file), from, bytes);
  if (status.ok() && (mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0) status = fs.losses().AtWrite(HandleOf(file));
  if (!status.ok()) return fs.ReplyError(req, "fallocate", inode, status);
  switch (mode) {
    case 0:
      status = Extend(fs, CallerOf(req), inode, HandleOf(file), from + bytes);
      break;
    case FALLOC_FL_KEEP_SIZE:
      break;
    case FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE:
    case FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE:
      status = fs.client().Zero(HandleOf(file), from, bytes, true);
      break;
    case FALLOC_FL_ZERO_RANGE:
      status = fs.client().Zero(HandleOf(file), from, bytes, false);
      break;
    default:
      status = Status(StatusCode::kNotSupported, "fallocate mode");
  }
  ReplyWatch::Pending pending;
  if (status.ok() && (mode & FALLOC_FL_KEEP_SIZE) == 0)
    pending = fs.sizes().EndExtension({inode, fuse_req_ctx(req)->pid}, {.offset = from, .end = from + bytes});
  fs.ReplyStatus(req, "fallocate", inode, status);
}

void Seek(fuse_req_t req, fuse_ino_t ino, off_t offset, int whence, fuse_file_info* file) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  if (offset < 0) {
    fuse_reply_err(req, ENXIO);
    return;
  }
  // The kernel does not write them back, and they would be taken for holes. Those of other processes may be (docs/reference/posix.md).
  const Status written = fs.shared_mappings().WriteBack(fs.ToInode(ino), ino, fuse_req_ctx(req)->pid);
  if (!written.ok()) return fs.ReplyError(req, "lseek", fs.ToInode(ino), written);
  const auto found = fs.client().Seek(HandleOf(file), static_cast<uint64_t>(offset), whence == SEEK_DATA);
  if (!found.ok()) return fs.ReplyError(req, "lseek", fs.ToInode(ino), found.status());
  if (found->has_value()) {
    fuse_reply_lseek(req, static_cast<off_t>(**found));
  } else {
    fuse_reply_err(req, ENXIO);
  }
}

// The kernel has checked permissions, overlap and limits, has cut the range at the end of the source that it knows, has written back
// dirty pages of both files and drops the target's pages when the answer comes. It holds the target's lock until then, so an answer
// covers no more than what is copied in about a second.
void CopyFileRange(fuse_req_t req, fuse_ino_t ino_in, off_t from, fuse_file_info* in, fuse_ino_t ino_out, off_t to,
                   fuse_file_info* out, size_t length, int flags) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  if (flags != 0 || from < 0 || to < 0) {
    fuse_reply_err(req, EINVAL);
    return;
  }
  const auto source = fs.client().GetAttr(CallerOf(req), fs.ToInode(ino_in));
  if (!source.ok()) return fs.ReplyError(req, "copy_file_range", fs.ToInode(ino_in), source.status());
  const bool whole = source->attr.blocks_512 * 512 >= source->attr.size;  // holes stay holes
  if (whole && source->attr.size <= kMaxPageCopyBytes) {
    fuse_reply_err(req, EOPNOTSUPP);
    return;
  }
  Status ready = fs.losses().AtWrite(HandleOf(out));
  if (ready.ok()) ready = DropPrivileges(fs, CallerOf(req), fs.ToInode(ino_out));
  if (!ready.ok()) return fs.ReplyError(req, "copy_file_range", fs.ToInode(ino_out), ready);
  const auto copied = fs.client().CopyRange(HandleOf(in), static_cast<uint64_t>(from), HandleOf(out),
                                            static_cast<uint64_t>(to), std::min<size_t>(length, kMaxCopyBytes));
  if (!copied.ok()) (void)fs.losses().AtWrite(HandleOf(out));  // as after a write
  if (!copied.ok()) return fs.ReplyError(req, "copy_file_range", fs.ToInode(ino_in), copied.status());
  const auto at = static_cast<uint64_t>(to);
  const auto pending = fs.sizes().EndExtension({fs.ToInode(ino_out), fuse_req_ctx(req)->pid}, {.offset = at, .end = *copied == 0 ? 0 : at + *copied});
  fuse_reply_write(req, *copied);
}

}  // namespace

void AddFileOperations(fuse_lowlevel_ops& ops) {
  ops.create = Create;
  ops.open = Open;
  ops.read = Read;
  ops.write = Write;
  ops.flush = Flush;
  ops.release = Release;
  ops.fsync = Fsync;
  ops.fallocate = Fallocate;
  ops.lseek = Seek;
  ops.copy_file_range = CopyFileRange;
}

}  // namespace cairn::fuse
