#include "client/ops/read_ops.h"

#include "client/write/written_tails.h"
#include "common/mutex.h"

namespace cairn::client {

ReadOps::ReadOps(LeaseCache* cache, HandleTable* handles, AccessTimeTracker* access_times,
                 LeaseRunner* runner, FilesAhead* files_ahead)
    : cache_(cache),
      handles_(handles),
      access_times_(access_times),
      runner_(runner),
      files_ahead_(files_ahead) {}

Result<size_t> ReadOps::Read(Handle number, uint64_t offset, std::span<std::byte> buffer,
                             const std::optional<StatusFlags>& now) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle || !handle->flags.read) return BadHandle();
  // After a local write the kernel lacks the partly written pages. WrittenTails has the last one.
  const auto only_tail = [&] {
    return buffer.size() <= WrittenTails::kPageBytes && cache_->MayHavePages(handle->file->inode);
  };
  if (files_ahead_ != nullptr && offset < FilesAhead::kMaxFileBytes && !only_tail()) {
    files_ahead_->OnRead(handle->file->inode, [this](InodeId after, InodeId through) {
      return cache_->UnreadSmallFiles(after, through);
    });
  }
  return ReadFile(*handle, offset, buffer, FlagsNow(*handle, now));
}

Result<std::optional<uint64_t>> ReadOps::Seek(Handle number, uint64_t offset, bool data) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle) return BadHandle();
  return runner_->Read({handle->file, handle->caller, {.kind = LeaseKind::kRead, .offset = offset}},
                       [&] { return handle->file->data->Seek(offset, data); });
}

Result<std::map<uint64_t, ReadSource>> ReadOps::Sources(Handle number) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle || !handle->flags.read) return BadHandle();
  return runner_->Read({handle->file, handle->caller, {.kind = LeaseKind::kRead}},
                       [&] { return handle->file->data->Sources(); });
}

Status ReadOps::Digests(Handle number, uint64_t offset, std::span<wire::Digest> digests) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle || !handle->flags.read) return BadHandle();
  if (offset % wire::kDigestRangeBytes != 0)
    return {StatusCode::kInvalidArgument, "digests begin at a multiple of 64 KiB"};
  const auto ask = [&]() -> Result<bool> {
    CAIRN_RETURN_IF_ERROR(handle->file->data->Digests(offset, digests));
    return true;
  };
  return runner_->Read({handle->file, handle->caller, {.kind = LeaseKind::kRead, .offset = offset}}, ask)
      .status();
}

Result<size_t> ReadOps::ReadFile(OpenHandle& handle, uint64_t offset, std::span<std::byte> buffer,
                                 const StatusFlags& flags, QuorumRead* quorum) {
  const FilePtr& file = handle.file;
  LeaseNeed need{.kind = LeaseKind::kRead, .offset = offset, .locked = {offset, offset + buffer.size()}};
  if (handle.flags.write) {
    MutexLock lock(file->mu);
    if (file->reads_before_writes) need.ask = LeaseKind::kWrite;
  }
  return runner_->Read({file, handle.caller, need, Turn::kNone, &handle}, [&] {
    Result<size_t> read = quorum != nullptr ? file->data->ReadByQuorum(offset, buffer, *quorum)
                          : flags.uncached  ? file->data->ReadAndKeep(offset, buffer)
                                            : file->data->Read(offset, buffer);
    if (!read.ok()) return read;
    access_times_->NoteRead(handle, flags.no_atime);  // under the lease
    const MutexLock lock(file->mu);
    file->read_turn.OnRead(offset, *read, *read == buffer.size());
    return read;
  });
}

}  // namespace cairn::client
