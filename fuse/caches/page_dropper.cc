#include "fuse/caches/page_dropper.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <future>
#include <memory>

#include "client/interrupt.h"
#include "common/backoff.h"
#include "fuse/callers/reply_watch.h"
#include "fuse/callers/thread_state.h"

namespace cairn::fuse {

PageDropper::Fill::Fill(PageDropper& dropper, InodeId inode, uint64_t begin, uint64_t end)
    : dropper_(dropper), inode_(inode), begin_(begin), end_(end) {
  const MutexLock lock(dropper_.mu_);
  dropper_.fills_.push_back(this);
}

PageDropper::Fill::~Fill() {
  const MutexLock lock(dropper_.mu_);
  std::erase(dropper_.fills_, this);
}

bool PageDropper::Fill::Commit() {
  const MutexLock lock(dropper_.mu_);
  if (std::exchange(skipped_, false)) return false;
  std::erase(dropper_.fills_, this);
  return true;
}

std::optional<PageDropper::Range> PageDropper::SkipFill(InodeId inode, Range range) {
  const MutexLock lock(mu_);
  for (Fill* fill : fills_) {
    if (!fill->Overlaps(inode, range.first, range.second)) continue;
    fill->skipped_ = true;
    return Range(fill->begin_, fill->end_);
  }
  return std::nullopt;
}

void PageDropper::Drop(InodeId inode, uint64_t begin, uint64_t end, Options options) {
  for (std::vector<Range> left{{begin, end}}; !left.empty();) {
    const Range range = left.back();
    left.pop_back();
    if (range.first >= range.second) continue;
    std::optional<Range> skipped;
    const auto skip = [&] {
      skipped = SkipFill(inode, range);
      return skipped.has_value();
    };
    const auto enough = [&](pid_t thread) {
      if (skip()) return true;
      return options.may_be_own_page && MayBeBlockedOnPage(thread);
    };
    if (!skip()) Run([this, inode, range] { cache_.DropPages(inode, range.first, range.second); }, enough);
    if (!skipped) continue;
    left.emplace_back(range.first, skipped->first);
    left.emplace_back(skipped->second, range.second);
  }
}

void PageDropper::Run(std::function<void()> work, const std::function<bool(pid_t)>& enough) {
  struct Progress {
    std::atomic<pid_t> thread{0};
    std::promise<void> done;
  };
  const auto progress = std::make_shared<Progress>();
  const std::future<void> done = progress->done.get_future();
  threads_.Run([progress, work = std::move(work)] {
    progress->thread = OwnNumberInProc();
    work();
    progress->done.set_value();
  });
  client::AboutToWait();
  using std::chrono::microseconds;
  const auto deadline = std::chrono::steady_clock::now() + ReplyWatch::kLongestStall;
  constexpr Backoff kBackoff{microseconds(100), microseconds(5000)};
  for (microseconds pause = kBackoff.first; done.wait_for(pause) != std::future_status::ready;
       pause = kBackoff.Next(pause)) {
    const pid_t thread = progress->thread;
    // Without /proc, a thread that waits for a processor looks blocked, so it gets some time first.
    if (thread == 0 || (thread < 0 && pause < kBackoff.longest)) continue;
    if (enough(thread)) return;
    if (std::chrono::steady_clock::now() >= deadline &&
        InspectInProc(thread).kind != ThreadState::Kind::kRunnable)
      return;
  }
}

}  // namespace cairn::fuse
