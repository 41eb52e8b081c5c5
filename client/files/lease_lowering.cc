#include "client/files/lease_lowering.h"

#include <algorithm>
#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "client/client.h"
#include "client/files/master_calls.h"
#include "client/interrupt.h"
#include "common/log.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

constexpr size_t kSealThreads = 8;
// An operation that finds its data detached begins again under a new lease.
constexpr int kAttempts = 3;
constexpr int kMostAttempts = 100;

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
    std::vector<CommitItem*> unsealed;  // others are done sooner than a thread is woken
    for (CommitItem& item : items) {
      const auto seals = keep == LeaseKind::kRead ? item.file->data->SealIdle(0) : FileData::IdleSeals{};
      if (seals.closed && !seals.unfinished) {
        SealForCommit(item);
      } else {
        unsealed.push_back(&item);
      }
    }
    InParallel(*workers_, unsealed.size(), [&](size_t i) {
      const InterruptScope scope([this] { return shutdown_->GaveUp(); });
      SealForCommit(*unsealed[i]);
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

bool LeaseLowering::Again(const FilePtr& file, Attempts* attempts, uint64_t offset, uint64_t length) {
  if (attempts->made++ == 0) return true;
  const HeldLease attached = Attached(*file);
  const bool closed =
      attempts->made > 2 && attached.kind == LeaseKind::kWrite && attached.number == attempts->lease;
  attempts->lease = attached.number;
  // A lease transition or another thread interfered, so retry under the next lease.
  if (!closed) return attempts->made <= kMostAttempts;
  if (++attempts->in_vain > kAttempts) return false;
  // This lease's chunks are closed, because its return began but did not reach the master. Writing needs a
  // new lease, even if readers are using this one.
  const Acquiring waiting(*file, offset, length);
  LowerIdle({file}, LeaseKind::kNone, /*only_if_idle=*/false);
  return true;
}

bool LeaseLowering::BeginLowering(const FilePtr& file, LeaseKind keep, bool only_if_idle, CommitItem* item) {
  if (!(only_if_idle ? BeginTransition(*file, true, [] {}) : BeginTransitionInterruptibly(*file)))
    return false;
  item->file = file;
  item->keep = keep;
  bool appends = false;
  {
    MutexLock lock(file->mu);
    item->still_open = file->handles > 0;
    appends = file->appends.call_lease != 0;
  }
  if (item->still_open && keep != LeaseKind::kNone && (only_if_idle || appends)) {
    EndTransition(*file);
    return false;
  }
  HeldLease held;
  {
    MutexLock lock(file->attach_mu);
    file->taking_lease = true;
    held = cache_->Lease(file->inode);
    if (held.kind == LeaseKind::kWrite && file->attached.kind == LeaseKind::kNone) {
      // Created and never written: the chunk announced with it is given back as never begun.
      if (const auto view = cache_->Peek(file->inode)) {
        file->data->AttachWrite(Epoch(held.number), view->attr.size,
                                cache_->Layout(file->inode, held.number));
        file->attached = held;
      } else {
        // A repeated request's grant brings no size or layout: the master recovers the chunk.
        (void)access_times_->DropLease(file->inode, held.number);  // nothing was exposed
        if (!shutdown_->stopping()) PostRelease(*file, held.number);
      }
    }
    held = file->attached;
  }
  item->lease = held.number;
  if (held.kind == LeaseKind::kWrite) return true;
  written_->Forget(file);
  EndTransition(*file);
  return false;
}

void LeaseLowering::SealForCommit(CommitItem& item) {
  const FilePtr& file = item.file;
  auto commit = file->data->FlushAndSeal([](uint64_t) {});
  if (commit.ok()) {
    item.commit = *std::move(commit);
  } else {
    // Replicas may be sealed already, so nothing more can be written under this lease: it is given back with
    // what could be sealed, and the master brings the rest to an end when enough members are there.
    // Only the seal fails if the file is just being deleted or replaced.
    if (!file->data->Clean())
      CAIRN_LOG(Warning, "inode {}: giving back a lease with unresolved writes: {}", ToString(file->inode),
                commit.status().ToString());
    item.commit = file->data->TakeCommit();
    item.keep = LeaseKind::kNone;
  }
  commits_->Complete(file, &item.commit);
  MutexLock lock(file->mu);
  file->written = false;
  file->uncommitted.OnReturning();
}

void LeaseLowering::FinishLowering(CommitItem& item) {
  const FilePtr& file = item.file;
  if (item.still_open) holds_->CloseLater(file->inode);
  bool dropped = false;
  if (item.result.ok() || !WorthAnotherTry(item.result)) {
    MutexLock lock(file->attach_mu);
    std::vector<ChunkPlace> layout = file->data->SealedLayout();
    files_->NoteDetached();
    file->data->Detach();
    file->attached = {};
    if (item.result.ok() && item.keep == LeaseKind::kRead) {
      cache_->Lower(file->inode, item.lease, std::move(layout));
    } else {
      (void)access_times_->DropLease(file->inode, item.lease);  // a file exposes no names
      // Even after a refused commit, or the master would grant this client the dropped lease again.
      if (!shutdown_->stopping()) PostRelease(*file, item.lease);
      dropped = true;
    }
  } else {
    commits_->Restore(*file, std::move(item.commit));
    MutexLock lock(file->mu);
    file->written = true;
    file->idle_since_ns = clock_->NowNanos();
  }
  // The kernel may cache pages of refused writes. Drop them before the gate opens, and again afterwards in
  // case a reader had one locked.
  if (dropped && !shutdown_->stopping()) kernel_->InvalidateInodeBounded(file->inode, file);
  EndTransition(*file);
  if (dropped && !shutdown_->stopping()) kernel_->InvalidateInodeBounded(file->inode, file);
  written_->Forget(file);
}

void LeaseLowering::PostRelease(OpenFile& file, uint64_t lease) {
  proto::Request request;
  proto::ReleaseItem* item = request.mutable_release()->add_items();
  item->set_inode(file.inode.value());
  item->set_number(lease);
  request.mutable_credentials()->set_groups_known(true);
  {
    MutexLock lock(file.mu);
    item->set_still_open(file.handles > 0);
    file.held_at_master |= file.handles > 0;
  }
  const bool told_open = item->still_open();
  session_->Post(std::move(request), true);  // locks are held here
  if (told_open) holds_->CloseLater(file.inode);
}

}  // namespace cairn::client
