#include "client/files/handle_table.h"

#include <utility>

namespace cairn::client {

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

HandleTable::HandleTable(ClientRules rules) : rules_(rules) {}

Handle HandleTable::Add(HandlePtr handle) {
  if (handle->file) handle->attribute_losses_seen = handle->file->attribute_losses;
  if (handle->file) handle->master_losses_seen = handle->file->master_losses.load();
  MutexLock lock(mu_);
  const uint64_t number = next_handle_++;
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
  const WriteError error = handle.file->data->LastWriteError();
  MutexLock lock(handle.mu);
  if (!handle.inherited_error.ok()) return std::exchange(handle.inherited_error, Status::Ok());
  const uint64_t losses = handle.file->attribute_losses;
  const bool write_failed = error.number > handle.errors_seen;
  if ((!write_failed && losses == handle.attribute_losses_seen) || !rules_.Hold(ClientRule::kLossIsTold))
    return Status::Ok();
  if (rules_.Hold(ClientRule::kLossIsToldOnce)) {
    if (write_failed) handle.errors_seen = error.number;
    handle.attribute_losses_seen = losses;
  }
  if (write_failed) handle.file->write_failure_told = true;
  if (!write_failed || error.status.code() == StatusCode::kIoError) handle.file->data->OnLossTold();
  return write_failed ? error.status : AttributesLost(handle.file->inode);
}

HandleTable::Contents HandleTable::Export() {
  MutexLock lock(mu_);
  return {by_number_, next_handle_};
}

void HandleTable::Import(Contents contents) {
  MutexLock lock(mu_);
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

Status UntoldError(OpenHandle& handle) {
  const WriteError error = handle.file->data->LastWriteError();
  MutexLock lock(handle.mu);
  if (error.number > handle.errors_seen) return error.status;
  return handle.file->attribute_losses == handle.attribute_losses_seen ? handle.inherited_error
                                                                       : AttributesLost(handle.file->inode);
}

}  // namespace cairn::client
