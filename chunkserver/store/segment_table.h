// What each segment holds, and which rows the index still has to save.
//
// It has its own lock, so that reclaiming can survey a whole disk without the store's write lock.
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <cstdint>
#include <set>

#include "chunkserver/store/chunk_entry.h"
#include "chunkserver/store/write_lock.h"
#include "common/check.h"
#include "common/mutex.h"

namespace cairn::chunkserver {

class SegmentTable {
 public:
  // All zeros for an unknown segment.
  SegmentUse Get(uint32_t number) const {
    const MutexLock lock(mu_);
    const auto found = rows_.find(number);
    return found == rows_.end() ? SegmentUse{} : found->second;
  }
  // For startup only.
  SegmentUses All() const {
    CAIRN_CHECK(!WriteLock::HeldByThisThread());
    const MutexLock lock(mu_);
    return rows_;
  }
  void Load(uint32_t number, const SegmentUse& saved) {
    const MutexLock lock(mu_);
    rows_[number] = saved;
  }
  void Set(uint32_t number, const SegmentUse& use) {
    const MutexLock lock(mu_);
    rows_[number] = use;
    unsaved_.insert(number);
  }
  void Erase(uint32_t number) {
    const MutexLock lock(mu_);
    rows_.erase(number);
    unsaved_.erase(number);
  }
  // The rows set since they were last taken, if there are at least so many.
  SegmentUses TakeUnsaved(size_t at_least) {
    const MutexLock lock(mu_);
    SegmentUses rows;
    if (unsaved_.size() < at_least) return rows;
    for (const uint32_t number : unsaved_) rows.emplace(number, rows_[number]);
    unsaved_.clear();
    return rows;
  }

 private:
  mutable Mutex mu_;
  SegmentUses rows_ CAIRN_GUARDED_BY(mu_);
  std::set<uint32_t> unsaved_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::chunkserver
