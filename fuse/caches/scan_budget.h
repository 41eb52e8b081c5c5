// Decides, for one file, between searching a caller's mappings and dropping the file's pages without a
// search. Both are correct (shared_mappings.h). A search costs time for every mapping of the process, and a
// drop costs reading the pages again. Slow searches may use as much time as that would take, so the cost of
// a lock is bounded by the file's own I/O. Quick searches are always made.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <chrono>
#include <ctime>

namespace cairn::fuse {

inline std::chrono::nanoseconds ThreadCpuTime() {
  timespec used{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  return std::chrono::seconds(used.tv_sec) + std::chrono::nanoseconds(used.tv_nsec);
}

class ScanBudget {
 public:
  static constexpr std::chrono::microseconds kQuickScan{200};
  static constexpr std::chrono::microseconds kRefill{500};  // of the pages of one request

  // A read or write has put pages into the kernel's cache.
  void Filled() { left_ = std::min<std::chrono::nanoseconds>(left_ + kRefill, std::chrono::hours(1)); }

  // False: drop the pages instead.
  bool Spend(std::chrono::nanoseconds scan) {
    if (scan <= kQuickScan) return true;
    const bool affordable = scan <= left_;
    left_ -= std::min(scan, left_);
    return affordable;
  }

 private:
  std::chrono::nanoseconds left_ = 20 * kRefill;  // for pages from before the file was opened
};

}  // namespace cairn::fuse
