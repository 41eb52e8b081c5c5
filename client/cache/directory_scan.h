// Decides when and from where a directory's entries are fetched ahead of lookups. It follows a program that
// goes through the entries in their order, and outlives the directory's lease, which each change by another
// client ends.
//
// Thread-safety: none; the LeaseCache's lock guards it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>

namespace cairn::client {

class DirectoryScan {
 public:
  // An entry that came with others has saved a request.
  void OnHit(uint64_t cursor) {
    ++hits_;
    last_hit_ = cursor;
  }
  // A lookup needs a request. True: fetching ahead is due, which it is later if it is `doubtful`.
  bool OnMiss(bool doubtful) {
    const size_t last = std::size(kMissesPerFetch) - 1;
    return under_way() || ++misses_ >= kMissesPerFetch[doubtful ? last : std::min<size_t>(fetches_, last)];
  }
  bool under_way() const { return hits_ >= kHitsOfScan; }
  bool has_fetched() const { return fetches_ != 0; }
  uint32_t entries() const { return fetches_ == 0 && !under_way() ? kFirstEntries : kNextEntries; }
  // For a name whose place is not known. 0: the first part that is missing.
  uint64_t resume() const { return resume_; }

  void OnFetch() {
    ++fetches_;
    hits_ = misses_ = 0;
  }
  // `next`: the cursor after what came, or 0 at the directory's end.
  void OnFetched(uint64_t next) { resume_ = next; }
  void OnLeaseEnded() { resume_ = last_hit_; }

 private:
  // An entry of a listing costs the master about a tenth of a request of its own.
  static constexpr uint32_t kFirstEntries = 256;
  static constexpr uint32_t kNextEntries = 1'024;
  static constexpr uint32_t kMissesPerFetch[] = {1, 16, 64};
  static constexpr uint32_t kHitsOfScan = 100;

  uint64_t last_hit_ = 0;
  uint64_t resume_ = 0;
  uint32_t fetches_ = 0;
  // Since the last fetch.
  uint32_t hits_ = 0;
  uint32_t misses_ = 0;
};

}  // namespace cairn::client
