#include "client/ops/read_ops.h"

#include <functional>

#include "client/write/written_tails.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

Status LeaseEndedDuringRead() { return {StatusCode::kLeaseLost, "the lease ended while the file was read"}; }

// Inside the gate. Under a lost lease, `read` would ask for an outdated stamp until it timed out.
template <typename Read>
auto ReadWhileLeased(LeaseCache& cache, OpenFile& file, const Read& read) -> decltype(read()) {
  const auto lost = [&, tenure = Attached(file).tenure] { return cache.Lease(file.inode).tenure != tenure; };
  const InterruptScope until_lost(std::cref(lost));
  auto result = read();
  if (lost()) return LeaseEndedDuringRead();
  return result;
}

}  // namespace

ReadOps::ReadOps(Session* session, LeaseCache* cache, HandleTable* handles, LeaseGate* gate,
                 AccessTimeTracker* access_times, LeaseLowering* lowering, FilesAhead* files_ahead)
    : session_(session),
      cache_(cache),
      handles_(handles),
      gate_(gate),
      access_times_(access_times),
      lowering_(lowering),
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
  return ReadFile(*handle, offset, buffer, FlagsNow(*handle, now).no_atime);
}

Result<std::optional<uint64_t>> ReadOps::Seek(Handle number, uint64_t offset, bool data) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle) return BadHandle();
  const FilePtr& file = handle->file;
  Result<std::optional<uint64_t>> result = std::optional<uint64_t>();
  for (Attempts attempts; lowering_->Again(file, &attempts);) {
    CAIRN_ASSIGN_OR_RETURN(const FileUse use,
                           gate_->Enter(file, {.kind = LeaseKind::kRead, .offset = offset}, handle->caller));
    result = ReadWhileLeased(*cache_, *file, [&] { return file->data->Seek(offset, data); });
    if (result.code() != StatusCode::kLeaseLost) return result;
  }
  return result;
}

Result<std::map<uint64_t, ReadSource>> ReadOps::Sources(Handle number) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle || !handle->flags.read) return BadHandle();
  const FilePtr& file = handle->file;
  Result<std::map<uint64_t, ReadSource>> result = std::map<uint64_t, ReadSource>();
  for (Attempts attempts; lowering_->Again(file, &attempts);) {
    CAIRN_ASSIGN_OR_RETURN(const FileUse use, gate_->Enter(file, {.kind = LeaseKind::kRead}, handle->caller));
    result = file->data->Sources();
    if (result.code() != StatusCode::kLeaseLost) break;
  }
  return result;
}

Result<size_t> ReadOps::ReadFile(OpenHandle& handle, uint64_t offset, std::span<std::byte> buffer,
                                 bool no_atime, QuorumRead* quorum) {
  const FilePtr& file = handle.file;
  Result<size_t> result = size_t{0};
  for (Attempts attempts; lowering_->Again(file, &attempts, offset, buffer.size());) {
    LeaseNeed need{.kind = LeaseKind::kRead, .offset = offset, .length = buffer.size()};
    if (handle.flags.write) {
      MutexLock lock(file->mu);
      if (file->reads_before_writes) need.ask = LeaseKind::kWrite;
    }
    CAIRN_ASSIGN_OR_RETURN(const FileUse use, gate_->Enter(file, need, handle.caller));
    CAIRN_RETURN_IF_ERROR(CheckLockKept(handle));
    bool lapsed = false;
    result = ReadWhileLeased(*cache_, *file, [&] {
      Result<size_t> read = quorum != nullptr ? file->data->ReadByQuorum(offset, buffer, *quorum)
                                              : file->data->Read(offset, buffer);
      lapsed = read.ok() && !session_->ConfirmLeases();
      return read;
    });
    // Cached and local reads pass no chunkserver that would notice a newer version. If the process was
    // paused, the lease may have expired during the read.
    if (result.ok() && lapsed) result = LeaseEndedDuringRead();
    if (result.ok()) access_times_->NoteRead(handle, no_atime);  // under the lease
    if (result.code() != StatusCode::kLeaseLost) return result;
  }
  return result;
}

}  // namespace cairn::client
