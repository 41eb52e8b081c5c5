#include "client/files/lease_lowering.h"

#include <algorithm>
#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "client/client.h"
#include "client/files/master_calls.h"
#include "client/interrupt.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

constexpr size_t kSealThreads = 8;

// Calls work(0) .. work(count - 1) from this thread and some of the scheduler's, and waits for all of them.
// Never waits for a thread that is not there: this one does what nobody else has begun.
void InParallel(Scheduler& scheduler, size_t count, const std::function<void(size_t)>& work) {
  struct Shared {
    std::atomic<size_t> next{0};
    Mutex mu;
    CondVar changed;
    size_t done CAIRN_GUARDED_BY(mu) = 0;
  };
  auto shared = std::make_shared<Shared>();
  const auto run = [shared, count](const std::function<void(size_t)>* each) {
    for (size_t i = shared->next++; i < count; i = shared->next++) {
      (*each)(i);
      MutexLock lock(shared->mu);
      ++shared->done;
      shared->changed.NotifyAll();
    }
  };
  const auto* each =
      &work;  // a helper touches it only after it got an index, and then this function has not returned
  for (size_t i = 1; i < std::min<size_t>(count, kSealThreads); ++i) {
    scheduler.Run([run, each] { run(each); });
  }
  run(each);
  MutexLock lock(shared->mu);
  while (shared->done != count) shared->changed.Wait(shared->mu);
}

}  // namespace

LeaseLowering::LeaseLowering(Session* session, LeaseCache* cache, ShutdownState* shutdown,
                             WrittenFileSet* written, OpenFileTable* files, OpenHolds* holds,
                             KernelInvalidator* kernel, AccessTimeTracker* access_times,
                             CommitSender* commits, Scheduler* workers, const Clock* clock,
                             size_t batch_files)
    : session_(session),
      cache_(cache),
      shutdown_(shutdown),
      written_(written),
      files_(files),
      holds_(holds),
      kernel_(kernel),
      access_times_(access_times),
      commits_(commits),
      workers_(workers),
      clock_(clock),
      batch_files_(batch_files) {}

void LeaseLowering::LowerIdle(std::vector<FilePtr> files, LeaseKind keep, bool only_if_idle) {
  for (size_t at = 0; at < files.size(); at += batch_files_) {
    std::vector<CommitItem> items;
    for (size_t i = at; i < std::min(files.size(), at + batch_files_); ++i) {
      CommitItem item;
      if (BeginLowering(files[i], keep, only_if_idle, &item)) items.push_back(std::move(item));
    }
    if (items.empty()) continue;
    for (const CommitItem& item : items) {
      if (item.keep == LeaseKind::kNone)
        access_times_->PostAccess(item.file->inode, cache_->TakeAccess(item.file->inode));
    }
    const auto seal = [this](CommitItem& item) {
      commits_->TakeLast(item.file->data->FlushAndSeal([](uint64_t) {}), &item);
    };
    std::vector<CommitItem*> unsealed;  // others are done sooner than a thread is woken
    for (CommitItem& item : items) {
      const auto seals = keep == LeaseKind::kRead ? item.file->data->SealIdle(0) : FileData::IdleSeals{};
      if (seals.closed && !seals.unfinished) {
        seal(item);
      } else {
        unsealed.push_back(&item);
      }
    }
    InParallel(*workers_, unsealed.size(), [&](size_t i) {
      const InterruptScope scope([this] { return shutdown_->GaveUp(); });
      seal(*unsealed[i]);
    });
    if (only_if_idle) {
      commits_->SendInBackground(items);
    } else {
      commits_->Send(items);
    }
    bool unreachable = false;
    for (CommitItem& item : items) {
      unreachable |= WorthAnotherTry(item.result);
      FinishLowering(item);
    }
    // At shutdown, do not wait for an absent master once per batch. It recovers the remaining files.
    if (unreachable && shutdown_->stopping()) return;
    if (!unreachable) shutdown_->NoteProgress();
  }
}

// Writes that full disks refused stay buffered for a while after their file was closed with that error. A
// reader would see bytes that then vanish, and a truncation would queue behind them and fail as well.
void LeaseLowering::GiveUpRefusedWrites(InodeId inode) {
  const FilePtr file = files_->Find(inode);
  if (!file || file->data->LastWriteError().status.code() != StatusCode::kNoSpace || file->data->Clean())
    return;
  {
    MutexLock lock(file->mu);
    if (file->handles > 0) return;
  }
  AboutToWait();
  LowerIdle({file}, LeaseKind::kNone);
}

bool LeaseLowering::BeginLowering(const FilePtr& file, LeaseKind keep, bool only_if_idle, CommitItem* item) {
  if (!CloseGate(*file, only_if_idle ? Patience::kNone : Patience::kUntilInterrupted)) return false;
  HeldLease unusable;
  bool opened_again = false;
  {
    MutexLock lock(file->mu);
    *item = {.file = file, .keep = keep, .still_open = file->handles > 0};
    opened_again =
        item->still_open && keep != LeaseKind::kNone && (only_if_idle || file->appends.call_lease != 0);
    if (!opened_again) {
      const HeldLease granted = cache_->Lease(file->inode);
      if (!AttachUnusedLease(*file, granted, *cache_)) unusable = granted;
      item->lease = file->lease.held();
    }
  }
  if (unusable.number != 0) Release(file->inode, unusable.number);
  if (item->lease.kind == LeaseKind::kWrite) return true;
  if (!opened_again) written_->Forget(file);
  OpenGate(*file);
  return false;
}

void LeaseLowering::FinishLowering(CommitItem& item) {
  const FilePtr& file = item.file;
  if (item.still_open) holds_->CloseLater(file->inode);
  if (WorthAnotherTry(item.result)) {
    commits_->Restore(item);
    {
      MutexLock lock(file->mu);
      file->idle_since_ns = clock_->NowNanos();
    }
    return OpenGate(*file);
  }
  const bool reads_on = item.result.ok() && item.keep == LeaseKind::kRead;
  {
    MutexLock lock(file->mu);
    if (reads_on) cache_->Lower(file->inode, item.lease.number, file->data->SealedLayout());
    EndLease(*file, FileLease::Reason::kLowered);
  }
  written_->Forget(file);
  // Even after a refused commit, or the master would grant this client the dropped lease again.
  if (!reads_on) Release(file->inode, item.lease.number);
  // The kernel may cache pages of refused writes. Drop them before the gate opens, and again afterwards in
  // case a reader had one locked.
  const bool drop_pages = !reads_on && !shutdown_->stopping();
  if (drop_pages) kernel_->InvalidateInodeBounded(file->inode, file);
  OpenGate(*file);
  if (drop_pages) kernel_->InvalidateInodeBounded(file->inode, file);
}

void LeaseLowering::Release(InodeId inode, uint64_t lease) {
  (void)access_times_->DropLease(inode, lease);  // a file exposes no names
  if (shutdown_->stopping()) return;
  proto::Request request;
  proto::ReleaseItem* item = request.mutable_release()->add_items();
  item->set_inode(inode.value());
  item->set_number(lease);
  request.mutable_credentials()->set_groups_known(true);
  const bool told_open = files_->HoldIfOpen(inode);
  item->set_still_open(told_open);
  session_->Post(std::move(request), true);  // gates are closed here
  if (told_open) holds_->CloseLater(inode);
}

}  // namespace cairn::client
