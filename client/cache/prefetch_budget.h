// Limits the directory entries that a client fetches on speculation, across all directories. Entries that are
// used pay for more, so a scan keeps prefetching while random lookups in a large namespace soon stop.
//
// Thread-safety: none; the LeaseCache's lock guards it.
#pragma once

#include <algorithm>
#include <cstdint>

namespace cairn::client {

class PrefetchBudget {
 public:
  static constexpr uint32_t kMaxEntries = 2'048;

  // False, and takes nothing, if less is left.
  bool Take(uint32_t entries) {
    if (entries > entries_) return false;
    entries_ -= entries;
    return true;
  }
  void Add(uint32_t entries) { entries_ = std::min(kMaxEntries, entries_ + entries); }

  // A prefetch saved a request.
  void OnHit() { Add(kEntriesPerRequest); }
  // A lookup needs a request. The trickle lets prefetching resume when the workload changes.
  void OnMiss() {
    if (++misses_ % kMissesPerEntry == 0) Add(1);
  }

 private:
  static constexpr uint32_t kEntriesPerRequest = 10;  // cost about the same
  static constexpr uint32_t kMissesPerEntry = 16;

  uint32_t entries_ = kMaxEntries;
  uint32_t misses_ = 0;
};

}  // namespace cairn::client
