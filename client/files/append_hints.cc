#include "client/files/append_hints.h"

#include <algorithm>

namespace cairn::client {
namespace {

// A new or truncated file is checked only after this much, which keeps small files cheap.
constexpr uint64_t kUncheckedBytes = 512u << 10;
constexpr uint64_t kUncheckedWrites = 64;

}  // namespace

bool NeedsPlacement(OpenHandle& handle, const RequestedWrite& write, const HeldLease& held) {
  OpenFile& file = *handle.file;
  const bool size_known = held.kind == LeaseKind::kWrite && Attached(file) == held;
  const uint64_t size = size_known ? file.data->Size() : handle.opened_size;
  const bool at_end = size_known && write.offset == size;
  const bool end_may_have_moved =
      handle.opened_shared || held.tenure == 0 || held.tenure != handle.opened_tenure;
  const MutexLock lock(file.mu);
  const HandleAppendState& state = handle.appends;
  if (state.overridden) return true;
  if (state.asynchronous) return false;
  if (held.tenure == file.appends.tenure && write.offset < file.appends.least_kernel_size)
    return write.append;
  if (write.append) return !end_may_have_moved && write.offset != size;
  if (!at_end) return end_may_have_moved;
  if (state.asked) return false;
  return end_may_have_moved || !(state.created_file || handle.flags.truncate) ||
         state.writes >= kUncheckedWrites || write.offset + write.length > kUncheckedBytes;
}

Result<bool> AskWhetherAppends(OpenHandle& handle, const RequestedWrite& write, WriteOrigin& origin) {
  using Placement = WriteOrigin::Placement;
  CAIRN_ASSIGN_OR_RETURN(const Placement placement, origin.FindPlacement());
  const bool appends = placement == Placement::kAtEnd || (write.append && placement != Placement::kAtOffset);
  const MutexLock lock(handle.file->mu);
  handle.appends.asked = true;
  handle.appends.hidden = placement == Placement::kHidden || placement == Placement::kAsynchronous ||
                          placement == Placement::kPerhapsAtEnd;
  handle.appends.overridden |= appends != write.append || placement == Placement::kPerhapsAtEnd;
  handle.appends.asynchronous |= placement == Placement::kAsynchronous;
  return appends;
}

Status CheckHiddenAppend(OpenHandle& handle, const RequestedWrite& write, WriteOrigin& origin) {
  OpenFile& file = *handle.file;
  {
    const MutexLock lock(file.mu);
    if (write.append || !handle.appends.hidden) return Status::Ok();
    // A plain write looks the same, and must not fail on a guess.
    if (!handle.appends.overridden && !origin.SuspectsAppends()) return Status::Ok();
  }
  if (write.offset >= file.data->Size() || !origin.BeginsAtKernelSize()) return Status::Ok();
  // Programs that each fill their own part of a file expect no error.
  std::vector<std::byte> present(write.length);
  CAIRN_RETURN_IF_ERROR(file.data->Read(write.offset, present).status());
  if (std::ranges::all_of(present, [](std::byte each) { return each == std::byte{0}; })) return Status::Ok();
  return {StatusCode::kStaleHandle, "another mount has moved the end of the file; try again"};
}

void NotePlaced(OpenHandle& handle, const RequestedWrite& write, uint64_t offset) {
  OpenFile& file = *handle.file;
  const uint64_t tenure = Attached(file).tenure;
  // The kernel raises its size to the end that it asked for, and may lower it to the true one later.
  const uint64_t end = std::min(write.offset, offset) + write.length;
  const MutexLock lock(file.mu);
  FileAppendState& state = file.appends;
  state.least_kernel_size = state.tenure == tenure ? std::max(state.least_kernel_size, end) : end;
  state.tenure = tenure;
  ++handle.appends.writes;
}

}  // namespace cairn::client
