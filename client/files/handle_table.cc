#include "client/files/handle_table.h"

#include <utility>

namespace cairn::client {
namespace {

void MarkSeen(OpenFile& file, OpenHandle& handle) CAIRN_REQUIRES(file.mu) {
  const uint64_t before = std::exchange(handle.failures_seen, file.failures.number);
  const bool inherited = !std::exchange(handle.own_loss_taken, true);
  if (inherited || file.failures.loss_number > before) (void)file.shared.untold.Take(file.inode);
  if (file.failures.number == before) return;
  file.failures.seen = true;
  if (file.failures.latest.code() == StatusCode::kIoError) file.data->OnLossTold();
}

}  // namespace

Status CheckLockKept(const OpenHandle& handle) {
  if (!handle.lock_lost.load(std::memory_order_relaxed)) return Status::Ok();
  return {
      StatusCode::kIoError,
      "a lock held through this descriptor was lost (it was revoked while the master was out of reach, or an "
      "administrator broke "
      "it), and the file may have changed since; close it and open it again"};
}

StatusFlags FlagsNow(const OpenHandle& handle, const std::optional<StatusFlags>& now) {
  const OpenFlags& opened = handle.flags;
  return now.value_or(StatusFlags{opened.append, opened.direct, opened.sync, opened.no_atime});
}

void HandleTable::CountIfSure(const OpenHandle& handle, int change) const {
  if (!handle.flags.write || caller_reports_losses_) return;
  MutexLock lock(handle.file->mu);
  handle.file->failures.sure_handles += change;
}

Handle HandleTable::Reserve() {
  const MutexLock lock(mu_);
  return static_cast<Handle>(next_handle_++);
}

Handle HandleTable::Add(HandlePtr handle, Handle reserved) {
  CountIfSure(*handle, 1);
  {
    OpenFile& file = *handle->file;
    MutexLock lock(file.mu);
    CountFailures(file);
    handle->failures_before = handle->failures_taken = handle->failures_seen = file.failures.number;
    handle->master_losses_seen = file.master_losses.load();
  }
  MutexLock lock(mu_);
  const uint64_t number = reserved == Handle::kNone ? next_handle_++ : static_cast<uint64_t>(reserved);
  by_number_.emplace(number, std::move(handle));
  return static_cast<Handle>(number);
}

HandlePtr HandleTable::Find(Handle handle) {
  MutexLock lock(mu_);
  const auto it = by_number_.find(static_cast<uint64_t>(handle));
  return it == by_number_.end() ? nullptr : it->second;
}

HandlePtr HandleTable::Remove(Handle handle) {
  MutexLock lock(mu_);
  const auto it = by_number_.find(static_cast<uint64_t>(handle));
  if (it == by_number_.end()) return nullptr;
  HandlePtr open = std::move(it->second);
  by_number_.erase(it);
  CountIfSure(*open, -1);
  return open;
}

void HandleTable::Clear() {
  std::unordered_map<uint64_t, HandlePtr> dropped_unlocked;
  MutexLock lock(mu_);
  dropped_unlocked.swap(by_number_);
}

bool HandleTable::MayKeepCache(Handle handle) {
  const HandlePtr open = Find(handle);
  return open && open->may_keep_cache;
}

bool HandleTable::OpenedShared(Handle handle) {
  const HandlePtr open = Find(handle);
  return open && open->opened_shared;
}

Status HandleTable::TakeError(OpenHandle& handle) {
  OpenFile& file = *handle.file;
  MutexLock lock(file.mu);
  CountFailures(file);
  const FileFailures& failures = file.failures;
  const bool fresh = failures.number > handle.failures_taken;
  const bool inherited = !handle.own_loss_taken && !caller_reports_losses_;
  if (!(fresh || inherited) || !rules_.Hold(ClientRule::kLossIsTold)) return Status::Ok();
  if (rules_.Hold(ClientRule::kLossIsToldOnce)) handle.failures_taken = failures.number;
  if (caller_reports_losses_) return failures.loss_number == failures.number ? Status::Ok() : failures.latest;
  MarkSeen(file, handle);
  return fresh ? failures.latest : handle.own_loss.status;
}

bool HandleTable::NoteLostWrite(Handle handle, const Status& why) {
  const HandlePtr open = caller_reports_losses_ ? Find(handle) : nullptr;
  if (!open) return false;
  MutexLock lock(open->file->mu);
  // A program would take EINTR for a reason to try again.
  AddLoss(*open->file,
          why.code() == StatusCode::kInterrupted ? Status(StatusCode::kIoError, why.message()) : why,
          Lost::kBytes);
  return true;
}

HandleTable::Contents HandleTable::Export() {
  MutexLock lock(mu_);
  return {by_number_, next_handle_};
}

void HandleTable::Import(Contents contents) {
  MutexLock lock(mu_);
  for (const auto& [number, handle] : contents.by_number) CountIfSure(*handle, 1);
  by_number_ = std::move(contents.by_number);
  next_handle_ = contents.next_handle;
}

void NoteWriter(const OpenHandle& handle) {
  constexpr size_t kMostWriters = 8;
  OpenFile& file = *handle.file;
  const MutexLock lock(file.mu);
  if (std::exchange(file.writers_told, false)) file.writers.clear();
  if (file.writers.size() < kMostWriters && std::ranges::count(file.writers, handle.caller.uid) == 0)
    file.writers.push_back(handle.caller.uid);
}

DataLoss LastLoss(OpenHandle& handle) {
  OpenFile& file = *handle.file;
  const MutexLock lock(file.mu);
  CountFailures(file);
  const bool in_file =
      file.failures.loss_number > handle.failures_before && file.failures.loss.at_ns > handle.own_loss.at_ns;
  DataLoss loss = in_file ? file.failures.loss : handle.own_loss;
  loss.of_writer = handle.flags.write;
  return loss;
}

void NoteFailureSeen(OpenHandle& handle) {
  OpenFile& file = *handle.file;
  const MutexLock lock(file.mu);
  MarkSeen(file, handle);
}

Status UnseenError(OpenHandle& handle) {
  OpenFile& file = *handle.file;
  const MutexLock lock(file.mu);
  CountFailures(file);
  if (file.failures.number > handle.failures_taken) return file.failures.latest;
  if (file.failures.loss_number > handle.failures_seen) return file.failures.loss.status;
  return handle.own_loss_taken ? Status::Ok() : handle.own_loss.status;
}

}  // namespace cairn::client
