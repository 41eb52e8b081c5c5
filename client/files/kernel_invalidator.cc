#include "client/files/kernel_invalidator.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>
#include <vector>

#include "client/interrupt.h"
#include "common/log.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr size_t kInvalidationThreads = 16;
constexpr auto kPagesWait = milliseconds(2'000);   // for the kernel to drop pages
constexpr uint64_t kPageBytesPerMilli = 4u << 20;  // of a large file they take longer
constexpr auto kMostForPages = milliseconds(200);
constexpr auto kPagesWaitContended =
    milliseconds(20);  // when an operation of this mount waits for the same lease
const uint64_t kPageBytes = static_cast<uint64_t>(getpagesize());

// Work in the kernel that is waited for with a bound.
struct Invalidation {
  Mutex mu;
  CondVar changed;
  bool done CAIRN_GUARDED_BY(mu) = false;

  void Finish() {
    MutexLock lock(mu);
    done = true;
    changed.NotifyAll();
  }
  bool WaitFor(steady_clock::duration time) {
    const Deadline deadline = steady_clock::now() + time;
    MutexLock lock(mu);
    while (!done) {
      if (!changed.WaitFor(mu, deadline - steady_clock::now())) break;
    }
    return done;
  }
};

}  // namespace

KernelInvalidator::KernelInvalidator(LeaseCache* cache, OpenFileTable* files, CacheListener* listener,
                                     ClientRules rules)
    : cache_(cache),
      files_(files),
      listener_(listener),
      rules_(rules),
      invalidators_(std::make_unique<Scheduler>(kInvalidationThreads)) {}

void KernelInvalidator::Stop() { invalidators_.reset(); }

void KernelInvalidator::InvalidateExposure(const Exposure& exposure) {
  InvalidateNames(exposure);
  InvalidateInode(exposure);
}

void KernelInvalidator::InvalidateNames(const Exposure& exposure) {
  if (listener_ != nullptr && exposure.names && rules_.Hold(ClientRule::kNamesBeforeAnswer))
    listener_->InvalidateNames(exposure.inode);
}

void KernelInvalidator::InvalidateInode(const Exposure& exposure) {
  if (listener_ == nullptr) return;
  if (exposure.pages) {
    InvalidateInodeBounded(exposure.inode, files_->Find(exposure.inode));
  } else {
    // Invalidating only attributes never blocks in the kernel. Listing a large tree returns thousands of such
    // leases a second.
    listener_->InvalidateInode(exposure.inode, false);
  }
}

bool KernelInvalidator::KeepPages(InodeId inode) {
  if (listener_ == nullptr || files_->Find(inode) != nullptr) return false;
  const uint64_t version = cache_->PagesVersion(inode);
  return version != 0 && listener_->KeepPages(inode, version);
}

bool KernelInvalidator::CheckKeptPages(const FilePtr& file) {
  const uint64_t version = listener_ == nullptr ? 0 : listener_->KeptPages(file->inode);
  if (version == 0) return true;
  if (cache_->AdoptPages(file->inode, version)) {
    listener_->ClearKeptPages(file->inode);
    return true;
  }
  // Under a recalled lease the version may be the one that KeepPages is just leaving behind.
  const auto view = cache_->Find(file->inode);
  // Not left to this open's reply: another open could overtake that and read the pages.
  AboutToWait();
  if (InvalidateInodeBounded(file->inode, file) && view && view->valid_ns > 0)
    listener_->ClearKeptPages(file->inode);
  return false;
}

bool KernelInvalidator::InvalidateInodeBounded(InodeId inode, const FilePtr& file) {
  if (listener_ == nullptr) return true;
  auto work = std::make_shared<Invalidation>();
  Run([this, inode, file, work] {
    DropPages(inode, file);
    work->Finish();
  });
  const auto give_up = steady_clock::now() + kPagesWait;
  // Dropping many pages takes time even without contention.
  const auto for_pages = file ? milliseconds(file->data->Size() / kPageBytesPerMilli) : milliseconds(0);
  bool blocked = false;
  while (!work->WaitFor(kPagesWaitContended + std::min(for_pages, kMostForPages))) {
    if (steady_clock::now() >= give_up) {
      CAIRN_LOG(Warning, "the kernel has not dropped the pages of inode {} yet", ToString(inode));
      break;
    }
    if (!file) continue;
    if (!std::exchange(blocked, true)) ++file->blocked_invalidations;
    // A write of this mount may hold the very page, and wait for the lease that this recall is to give away.
    if (InvalidateAround(inode, *file)) break;
  }
  if (blocked) --file->blocked_invalidations;
  return work->WaitFor({});
}

void KernelInvalidator::DropPages(InodeId inode, const FilePtr& file) {
  uint64_t deferrals = 0;
  if (file) {
    const MutexLock lock(file->mu);
    if (file->mapped.pending()) deferrals = file->mapped.deferrals();
  }
  listener_->InvalidateInode(inode, /*data=*/rules_.Hold(ClientRule::kPagesBeforeAnswer));
  if (deferrals == 0) return;
  listener_->AwaitWriteBack(inode);
  const MutexLock lock(file->mu);
  file->mapped.OnDropped(deferrals);
}

void KernelInvalidator::WriteBackMapped(const FilePtr& file, const std::function<void()>& waiting) {
  if (listener_ == nullptr || !HasDeferredPages(file)) return;
  const uint64_t tenure = cache_->Lease(file->inode).tenure;
  auto work = std::make_shared<Invalidation>();
  Run([this, file, work] {
    DropPages(file->inode, file);
    work->Finish();
  });
  const auto patient_until = steady_clock::now() + kPagesWait;
  ++file->blocked_invalidations;
  while (!work->WaitFor(kPagesWaitContended) && !ThreadInterrupted() &&
         cache_->Lease(file->inode).tenure == tenure) {
    waiting();
    // A page that waits for the master may be queued behind the recall that waits here.
    const MutexLock lock(file->mu);
    if (!file->awaited.empty() && steady_clock::now() >= patient_until) break;
  }
  --file->blocked_invalidations;
}

void KernelInvalidator::InvalidateAttributes(InodeId inode) {
  if (listener_ != nullptr) listener_->InvalidateInode(inode, /*data=*/false);
}

void KernelInvalidator::InvalidateLater(InodeId inode) {
  if (listener_ == nullptr) return;
  Run([this, inode] { listener_->InvalidateInode(inode, /*data=*/true); });
}

// The kernel updates its caches for its own requests, but it believes that this one failed.
void KernelInvalidator::InvalidateUnawaited(const proto::Reply& reply) {
  if (listener_ == nullptr || reply.log_index() == 0 ||
      (!reply.has_entry() && !reply.has_remove() && !reply.has_layout()))
    return;
  const proto::RemoveResult& removed = reply.remove();
  std::vector<Exposure> exposures;
  for (const proto::Attr* attr : {&reply.entry().parent_attr(), &reply.entry().attr(), &removed.parent_attr(),
                                  &removed.new_parent_attr(), &removed.inode_attr(), &removed.replaced_attr(),
                                  &reply.layout().attr()}) {
    if (attr->inode() == 0) continue;
    exposures.push_back(cache_->ExposureOf(InodeId(attr->inode())));
    exposures.back().pages = false;
  }
  Run([this, exposures = std::move(exposures)] {
    for (const Exposure& exposure : exposures) InvalidateExposure(exposure);
  });
}

// The kernel drops pages in order and blocks at a locked one. So this drops all but the pages of operations
// that wait for the lease. Returns false if there are no such operations.
bool KernelInvalidator::InvalidateAround(InodeId inode, OpenFile& file) {
  std::vector<ByteRange> awaited;
  {
    MutexLock lock(file.mu);
    if (file.awaited.empty()) return false;
    awaited = file.awaited;
  }
  std::sort(awaited.begin(), awaited.end());
  auto work = std::make_shared<Invalidation>();
  Run([this, inode, awaited = std::move(awaited), work] {
    uint64_t begin = 0;
    for (const auto& [offset, end] : awaited) {
      if (offset == end) continue;
      const uint64_t locked = offset / kPageBytes * kPageBytes;
      if (locked > begin) listener_->InvalidatePages(inode, begin, locked);
      begin = std::max(begin, (end + kPageBytes - 1) / kPageBytes * kPageBytes);
    }
    listener_->InvalidatePages(inode, begin, UINT64_MAX);
    work->Finish();
  });
  (void)work->WaitFor(kMostForPages);  // one more operation may have come, and locked others
  return true;
}

void KernelInvalidator::Run(std::function<void()> work) {
  ++unfinished_;
  invalidators_->Run([this, work = std::move(work)] {
    work();
    --unfinished_;
  });
}

}  // namespace cairn::client
