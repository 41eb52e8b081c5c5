// getattr, setattr, access, statfs.
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "client/session/convert.h"
#include "fuse/file_system.h"

namespace cairn::fuse {
namespace {

void ReplyRemoved(fuse_req_t req, fuse_ino_t ino, const KeptInode& removed) {
  const struct stat attr = FileSystemOf(req).StatOf(removed.attr, ino);  // which also keeps them
  fuse_reply_attr(req, &attr, 0);
}

void GetAttr(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  using Purpose = KernelSizes::Purpose;
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const InodeId inode = fs.ToInode(ino);
  Purpose purpose = Purpose::kStat;
  if (file != nullptr) purpose = (file->fh & kPastPages) != 0 ? Purpose::kDirectEnd : Purpose::kCachedEnd;
  const auto answer = fs.sizes().Settle({inode, fuse_req_ctx(req)->pid}, purpose, AttributesFor(req, inode));
  if (ino == FUSE_ROOT_ID && answer.code() == StatusCode::kStaleHandle)
    fs.errors().Report("getattr", inode, {answer.code(), "the mounted directory or volume was removed: unmount it"});
  if (const auto removed = fs.Removed(inode, answer.status())) return ReplyRemoved(req, ino, *removed);
  if (!answer.ok()) return fs.ReplyError(req, "getattr", inode, answer.status());
  const struct stat attr = fs.StatOf(answer->entry.attr, ino);
  fs.stale_pages().BeforeAttributes(inode);
  fuse_reply_attr(req, &attr, ToSeconds(answer->entry.valid_ns));
}

enum class Truncator : uint8_t { kProgram, kKernel, kUnknown };

// After a failed direct write past its end of a file, the kernel truncates to that end (fuse_direct_IO), although another mount may have
// written behind it. The request looks like ftruncate(2), and the write may never have arrived here.
Truncator WhoTruncates(FileSystem& fs, const KernelSizes::Call& call, uint64_t size) {
  if (!fs.sizes().MayHaveHad(call.inode, size)) return Truncator::kProgram;
  ThreadCalls& threads = fs.append_calls().threads();
  if (threads.IsRingWorker(call.thread)) return Truncator::kUnknown;
  const CurrentCall current = threads.CurrentOfSender(call.thread, /*may_be_async=*/false);
  if (current.truncates) return Truncator::kProgram;
  return current.submits || current.kind == CurrentCall::Kind::kWrite ? Truncator::kKernel : Truncator::kUnknown;
}

// The kernel ignores the error. A program's next attempt works, because the kernel then has another size.
void RefuseTruncation(FileSystem& fs, fuse_req_t req, const KernelSizes::Call& call) {
  (void)fs.sizes().Settle(call, KernelSizes::Purpose::kStat, AttributesFor(req, call.inode));
  fs.sizes().ForgetEarlierSizes(call.inode);
  fs.ReplyError(req, "setattr", call.inode, {StatusCode::kStaleHandle, "the file has grown since the kernel saw its size; try again"});
}

void SetAttr(fuse_req_t req, fuse_ino_t ino, struct stat* attr, int to_set, fuse_file_info* file) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  client::SetAttributes change = ToSetAttributes(*attr, to_set);
  const KernelSizes::Call call{fs.ToInode(ino), fuse_req_ctx(req)->pid};
  // The kernel lets only a handle that is open for writing come here.
  if (file != nullptr && change.size) {
    change.by_handle = HandleOf(file);
    const Truncator who = WhoTruncates(fs, call, *change.size);
    if (who == Truncator::kKernel) return GetAttr(req, ino, nullptr);
    change.only_grow = who == Truncator::kUnknown;
  }
  if (const Status mapped = fs.ids().ToCluster(&change); !mapped.ok())
    return fs.ReplyError(req, "setattr", fs.ToInode(ino), mapped);
  const uint64_t moment = fs.kernel_cache().Moment();
  const auto entry = fs.copy_ups().SetAttr(CallerOf(req), fs.ToInode(ino), change);
  if (auto removed = fs.Removed(call.inode, entry.status()); removed && removed->attr.type != client::FileType::kRegular) {
    removed->Apply(change, client::TimeFromNanos(fs.WallNanos()));
    return ReplyRemoved(req, ino, *removed);
  }
  if (!entry.ok()) return fs.ReplyError(req, "setattr", fs.ToInode(ino), entry.status());
  if (change.only_grow && entry->attr.size > *change.size) return RefuseTruncation(fs, req, call);
  const auto answer = change.size ? KernelSizes::Answer{*entry, fs.sizes().Truncated(call, entry->attr.size, moment)}
                                  : fs.sizes().Impose(call, *entry, moment, AttributesFor(req, call.inode));
  // Not to be kept: the kernel takes them also when it was told in the meantime that they have changed (kernel_cache.h).
  const struct stat changed = fs.StatOf(answer.entry.attr, ino);
  fuse_reply_attr(req, &changed, 0);
}

void Access(fuse_req_t req, fuse_ino_t ino, int mask) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  fs.ReplyStatus(req, "access", fs.ToInode(ino),
                 fs.client().Access(CallerOf(req), fs.ToInode(ino), static_cast<uint32_t>(mask)));
}

void StatFs(fuse_req_t req, fuse_ino_t ino) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const InodeId inode = ino == 0 ? fs.options().root : fs.ToInode(ino);
  auto usage = fs.client().StatFs(inode);
  if (fs.Removed(inode, usage.status())) usage = fs.client().StatFs(fs.options().root);
  if (!usage.ok()) return fs.ReplyError(req, "statfs", inode, usage.status());
  constexpr uint64_t kUnit = 4096;
  struct statvfs result {};
  result.f_bsize = kUnit;  // programs multiply blocks by either of the two
  result.f_frsize = kUnit;
  result.f_blocks = usage->total_bytes / kUnit;
  result.f_bfree = usage->free_bytes / kUnit;
  result.f_bavail = usage->available_bytes / kUnit;
  result.f_files = usage->files;
  result.f_ffree = usage->files_free;
  result.f_favail = usage->files_free;
  result.f_namemax = 255;
  fuse_reply_statfs(req, &result);
}

}  // namespace

void AddAttributeOperations(fuse_lowlevel_ops& ops) {
  ops.getattr = GetAttr;
  ops.setattr = SetAttr;
  ops.access = Access;
  ops.statfs = StatFs;
}

}  // namespace cairn::fuse
