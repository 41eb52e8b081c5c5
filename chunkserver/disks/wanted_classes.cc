#include "chunkserver/disks/wanted_classes.h"

#include <utility>

namespace cairn::chunkserver {

void WantedClasses::Expect(ChunkId chunk, const std::string& storage_class) {
  constexpr size_t kGeneration = 32'768;
  const MutexLock lock(mu_);
  if (newer_.size() == kGeneration) older_ = std::exchange(newer_, {});
  newer_[chunk] = storage_class;
}

std::string WantedClasses::Expected(ChunkId chunk) const {
  const MutexLock lock(mu_);
  if (const auto found = newer_.find(chunk); found != newer_.end()) return found->second;
  const auto found = older_.find(chunk);
  return found == older_.end() ? std::string() : found->second;
}

void WantedClasses::Erase(ChunkId chunk) {
  for (auto it = misplaced_.begin(); it != misplaced_.end(); ++it) {
    if (!it->second.Erase(chunk)) continue;
    --count_;
    if (it->second.empty()) misplaced_.erase(it);
    return;
  }
}

void WantedClasses::SetMisplaced(ChunkId chunk, const std::string& storage_class) {
  const MutexLock lock(mu_);
  ++count_;
  Erase(chunk);
  misplaced_[storage_class].Insert(chunk);
}

void WantedClasses::ClearMisplaced(ChunkId chunk) {
  if (count_ == 0) return;
  const MutexLock lock(mu_);
  Erase(chunk);
}

std::vector<std::string> WantedClasses::MisplacedClasses() const {
  const MutexLock lock(mu_);
  std::vector<std::string> classes;
  classes.reserve(misplaced_.size());
  for (const auto& [storage_class, chunks] : misplaced_) classes.push_back(storage_class);
  return classes;
}

ChunkId WantedClasses::NextMisplaced(const std::string& storage_class, ChunkId after) const {
  const MutexLock lock(mu_);
  const auto found = misplaced_.find(storage_class);
  return found == misplaced_.end() ? ChunkId() : found->second.Next(after);
}

}  // namespace cairn::chunkserver
