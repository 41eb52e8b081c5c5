// Pages that the kernel fills while something is written past them: by O_APPEND, O_DIRECT, or to a file that other mounts change too.
//
// The kernel drops the pages of the range before such a write. A read that comes between that and the write brings back what was there
// before, with zeros where the file now goes on, and programs on this mount would see that as soon as the kernel learns of the new size (a
// log that is followed with `tail -f` showed rows of zeros). So if a read came in the meantime, the pages are dropped once more before
// anything is answered that tells of the write: its own answer, and attributes.
//
//   std::optional<StalePages::Write> past(std::in_place, stale_pages, inode, offset, end);
//   ... write ...
//   past.reset();                       // at once if nothing was read since
//   ... answer ...
//
// A reader may still hold a dropped page, which KernelSizes waits for. To spare appends that wait, a file that a program here has open for
// appending is opened past the pages for readers as well (Appends).
//
// Dropping a page waits for the read that fills it, which one of the session's threads has to serve, so it is done by other threads and
// waited for with a bound. Thread-safety: any thread.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <unordered_map>

#include "fuse/helper_threads.h"
#include "fuse/kernel_cache.h"

namespace cairn::proto {
class KernelHandover;
}

namespace cairn::fuse {

class StalePages {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr uint64_t kFileEnd = UINT64_MAX;

  explicit StalePages(KernelCache& cache) : cache_(cache) {}
  // The kernel asks for the content of a page.
  void Reading(InodeId inode);
  // Programs of this mount that have the file open with O_APPEND.
  void OpenedToAppend(InodeId inode);
  void ClosedToAppend(InodeId inode);
  bool Appends(InodeId inode);
  // The client told attributes, which may contain writes under way.
  void BeforeAttributes(InodeId inode);

  class Write {
   public:
    // `end`: kFileEnd for an append. Any other write may be asynchronous.
    Write(StalePages& pages, InodeId inode, uint64_t offset, uint64_t end)
        : pages_(pages), inode_(inode), offset_(offset), end_(end), submitted_(pages.Begin(*this)) {}
    ~Write() {
      if (!ended_) pages_.End(*this, /*may_wait=*/true);
    }
    // Before the destructor would. False: not without waiting.
    bool End(bool may_wait) { return ended_ = pages_.End(*this, may_wait); }
    Write(const Write&) = delete;
    Write& operator=(const Write&) = delete;

   private:
    friend class StalePages;
    StalePages& pages_;
    const InodeId inode_;
    const uint64_t offset_;
    const uint64_t end_;
    const Clock::time_point arrived_ = Clock::now();
    const Clock::time_point submitted_;  // at the earliest
    bool ended_ = false;
  };

  // For a restart of the mount.
  void Export(proto::KernelHandover* record);
  void Import(const proto::KernelHandover& record);
  bool Idle() { return threads_.Idle(); }

 private:
  struct UnderWay {
    size_t writes = 0;
    uint64_t offset = 0;       // the lowest
    Clock::time_point since;  // the first came
    Clock::time_point queued_since;  // arrival of the write that ended last: the next may have waited behind it
  };
  static constexpr size_t kSlots = 1024;
  std::atomic<int64_t>& SlotOf(InodeId inode) { return last_read_[inode.value() % kSlots]; }
  Clock::time_point Begin(const Write& write);
  bool End(const Write& write, bool may_wait);
  bool ReadSince(InodeId inode, Clock::time_point time);
  void Drop(std::unique_lock<std::mutex>& lock, InodeId inode, uint64_t offset, uint64_t end);

  KernelCache& cache_;
  std::atomic<size_t> writes_{0};  // under way
  std::atomic<size_t> appenders_{0};
  std::array<std::atomic<int64_t>, kSlots> last_read_{};  // of any inode of the slot: one too many is dropped at times
  std::mutex mu_;
  std::condition_variable done_;
  // Guarded by mu_:
  std::unordered_map<InodeId, UnderWay> under_way_;
  std::unordered_map<InodeId, size_t> open_to_append_;

  HelperThreads threads_{4};  // ends first: its work uses the rest
};

}  // namespace cairn::fuse
