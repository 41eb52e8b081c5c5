// Drops pages from the kernel on behalf of a request, without waiting for the requests that hold them locked.
//
// A read that fills a page may be waiting for a lease, whose recall may be waiting for the caller. So such a
// page is skipped, and its read is repeated instead:
//
//   PageDropper::Fill fill(dropper, inode, begin, end);
//   do { ... read ... } while (!fill.Commit());
//
// The calls into the kernel run on helper threads, and one that blocks is waited for at most a second.
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "common/mutex.h"
#include "fuse/helper_threads.h"
#include "fuse/kernel_cache.h"

namespace cairn::fuse {

class PageDropper {
 public:
  class Fill {
   public:
    Fill(PageDropper& dropper, InodeId inode, uint64_t begin, uint64_t end);
    ~Fill();
    Fill(const Fill&) = delete;
    Fill& operator=(const Fill&) = delete;

    // False: a drop has skipped these pages, so they must be read again. True: drops now wait for the reply.
    bool Commit();

   private:
    friend class PageDropper;
    bool Overlaps(InodeId inode, uint64_t begin, uint64_t end) const {
      return inode == inode_ && begin < end_ && end > begin_;
    }

    PageDropper& dropper_;
    const InodeId inode_;
    const uint64_t begin_;
    const uint64_t end_;
    bool skipped_ = false;  // guarded by the dropper's mutex
  };
  struct Options {
    bool may_be_own_page = false;  // the range is one page, which the caller's request may hold locked
  };

  explicit PageDropper(KernelCache& cache) : cache_(cache) {}

  void Drop(InodeId inode, uint64_t begin, uint64_t end, Options options);
  // Makes the fill of this one page, if there is one, read again.
  void Reread(InodeId inode, uint64_t begin, uint64_t end) { (void)SkipFill(inode, {begin, end}); }
  // Returns when `work` is done, or when `enough` holds for the OwnNumberInProc of the thread that runs it.
  void Run(std::function<void()> work, const std::function<bool(pid_t)>& enough);

  bool Idle() { return threads_.Idle(); }

 private:
  using Range = std::pair<uint64_t, uint64_t>;
  std::optional<Range> SkipFill(InodeId inode, Range range);

  KernelCache& cache_;
  Mutex mu_;
  std::vector<Fill*> fills_ CAIRN_GUARDED_BY(mu_);  // bounded by the session's threads
  HelperThreads threads_{256};
};

}  // namespace cairn::fuse
