#include "client/write/unsynced_writes.h"

#include <algorithm>
#include <utility>

namespace cairn::client {

void UnsyncedWrites::Note(InodeId inode, const ChunkPlace& place, Stamp reached) {
  const MutexLock lock(mu_);
  File* file = files_.Touch(inode);
  if (file == nullptr) file = &files_.Put(inode);
  file->last_note = ++notes_;
  file->highest_index = std::max(file->highest_index, place.index);
  file->write_quorum = std::min(file->write_quorum, place.config.write_quorum);
  for (const ChunkRecovery& recovery : place.recoveries) {
    if (GaveUp(inode, recovery)) return;  // a later stamp would hide the loss
  }
  if (file->reached.insert_or_assign(place.chunk, reached).second && ++chunks_ > max_chunks_)
    Erase(files_.begin()->first, files_.begin()->second.reached.begin()->first);
}

bool UnsyncedWrites::TakeLoss(InodeId inode, const ChunkPlace& place) {
  bool lost = false;
  for (const ChunkRecovery& recovery : place.recoveries) {
    const MutexLock lock(mu_);
    if (!GaveUp(inode, recovery)) continue;
    Erase(inode, recovery.chunk);
    lost = true;
  }
  return lost;
}

bool UnsyncedWrites::Reaches(InodeId inode, uint64_t index) const {
  const MutexLock lock(mu_);
  const File* file = files_.Peek(inode);
  return file != nullptr && file->highest_index >= index;
}

void UnsyncedWrites::Forget(InodeId inode, ChunkId chunk) {
  const MutexLock lock(mu_);
  Erase(inode, chunk);
}

void UnsyncedWrites::Forget(InodeId inode) {
  const MutexLock lock(mu_);
  if (const File* file = files_.Peek(inode)) chunks_ -= file->reached.size();
  files_.Erase(inode);
}

std::vector<InodeId> UnsyncedWrites::InDoubt(std::span<const Epoch> floors) const {
  std::vector<InodeId> inodes;
  const MutexLock lock(mu_);
  for (const auto& [inode, file] : files_) {
    Epoch oldest(UINT64_MAX);
    for (const auto& [chunk, stamp] : file.reached) oldest = std::min(oldest, stamp.epoch);
    const auto forgetful = std::ranges::count_if(floors, [&](Epoch floor) { return floor > oldest; });
    if (std::cmp_greater_equal(forgetful, file.write_quorum)) inodes.push_back(inode);
  }
  return inodes;
}

uint64_t UnsyncedWrites::notes() const {
  const MutexLock lock(mu_);
  return notes_;
}

void UnsyncedWrites::ForgetThrough(uint64_t notes) {
  const MutexLock lock(mu_);
  while (!files_.empty() && files_.begin()->second.last_note <= notes)
    chunks_ -= files_.PopOldest().second.reached.size();
}

bool UnsyncedWrites::GaveUp(InodeId inode, const ChunkRecovery& recovery) const {
  const File* file = files_.Peek(inode);
  if (file == nullptr) return false;
  const auto found = file->reached.find(recovery.chunk);
  return found != file->reached.end() && recovery.stamp.epoch > found->second.epoch &&
         recovery.stamp.seq < found->second.seq;
}

void UnsyncedWrites::Erase(InodeId inode, ChunkId chunk) {
  File* file = files_.Peek(inode);
  if (file == nullptr) return;
  chunks_ -= file->reached.erase(chunk);
  if (file->reached.empty()) files_.Erase(inode);
}

}  // namespace cairn::client
