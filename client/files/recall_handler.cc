#include "client/files/recall_handler.h"

#include <algorithm>
#include <thread>
#include <utility>

#include "client/files/append_hold.h"
#include "client/session/convert.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr int kInvalidatePasses = 3;
constexpr size_t kAnswersKept = 4'096;
constexpr int64_t kProgressMs = 1'000;
constexpr size_t kRecallFlushThreads = 64;
// Each record waits for its quorum, so an ordinary burst would hold too few to pay for the hand-over.
constexpr int kBurstsPerRecordTurn = 10;

}  // namespace

RecallHandler::RecallHandler(Session* session, LeaseCache* cache, ShutdownState* shutdown,
                             OpenFileTable* files, OpenHolds* holds, KernelInvalidator* kernel,
                             AccessTimeTracker* access_times, CommitSender* commits, LeaseEvictor* evictor,
                             Scheduler* workers, ClientRules rules, Options options)
    : session_(session),
      cache_(cache),
      shutdown_(shutdown),
      files_(files),
      holds_(holds),
      kernel_(kernel),
      access_times_(access_times),
      commits_(commits),
      evictor_(evictor),
      workers_(workers),
      rules_(rules),
      options_(options),
      flushers_(std::make_unique<Scheduler>(kRecallFlushThreads)) {}

void RecallHandler::OnRecall(const proto::Recall& recall) {
  for (const proto::RecallItem& item : recall.items()) {
    if (!BeginRecall(item)) continue;
    count_.fetch_add(1, std::memory_order_relaxed);
    // At once: what is answered from the cache from now on must not outlive the recall in the kernel.
    cache_->MarkRecalled(InodeId(item.inode()), item.number(),
                         item.keep() == proto::LEASE_READ ? LeaseKind::kRead : LeaseKind::kNone);
    if (item.keep() == proto::LEASE_NONE && !item.deleting() && !item.for_room())
      cache_->NoteContended(InodeId(item.inode()));
    const bool queued = queued_ != nullptr && queued_->OnRecall(item);
    const bool flushes = queued || cache_->Lease(InodeId(item.inode())).kind == LeaseKind::kWrite;
    if (flushes) ++flushing_;
    (flushes ? flushers_.get() : workers_)->Run([this, item, flushes] {
      const InterruptScope scope([this] { return shutdown_->GaveUp(); });
      HandleRecall(item);
      if (flushes) --flushing_;
    });
  }
}

void RecallHandler::AwaitFlushes() const {
  while (flushing_ > 0 && !shutdown_->GaveUp()) std::this_thread::sleep_for(milliseconds(1));
}

bool RecallHandler::BeginRecall(const proto::RecallItem& item) {
  MutexLock lock(mu_);
  if (!running_recalls_.emplace(item.inode(), item.number(), item.keep()).second) return false;
  const auto it = answered_recalls_.find(item.inode());
  if (it == answered_recalls_.end() || it->second.answer.number() != item.number() ||
      it->second.keep != item.keep()) {
    return true;
  }
  running_recalls_.erase({item.inode(), item.number(), item.keep()});
  workers_->Run([this, answer = it->second.answer] {
    session_->SendRecallReply(answer);
    if (answer.still_open()) holds_->CloseLater(InodeId(answer.inode()));  // if it was closed since
  });
  return false;
}

uint64_t RecallHandler::FinishRecall(const proto::RecallItem& item, proto::RecallReply answer) {
  answer.set_inode(item.inode());
  answer.set_number(item.number());
  answer.set_done(true);
  answer.set_in_use(item.asks_for_use() && kernel_->InUse(InodeId(item.inode())));
  {
    MutexLock lock(mu_);
    running_recalls_.erase({item.inode(), item.number(), item.keep()});
    const auto [it, fresh] = answered_recalls_.try_emplace(item.inode());
    // The lease was downgraded before. That answer may have been lost, so repeat its commit.
    if (!fresh && !answer.has_commit() && it->second.answer.number() == item.number() &&
        it->second.answer.has_commit()) {
      *answer.mutable_commit() = it->second.answer.commit();
      answer.mutable_commit()->set_keep(answer.keep());
      answer.mutable_commit()->set_still_open(answer.still_open());
    }
    it->second = {item.keep(), answer};
    if (fresh) answered_order_.push_back(item.inode());
    if (answered_order_.size() > kAnswersKept) {
      answered_recalls_.erase(answered_order_.front());
      answered_order_.pop_front();
    }
  }
  return session_->SendRecallReply(std::move(answer));
}

void RecallHandler::HandleRecall(const proto::RecallItem& item) {
  const InodeId inode(item.inode());
  const bool sent = queued_ != nullptr && queued_->AwaitQueued(item);
  if (const FilePtr file = files_->Find(inode)) return ReturnLease(file, item);
  const std::optional<NodeView> view = sent ? cache_->Peek(inode) : std::nullopt;
  const bool complete_directory =
      (queued_ != nullptr && queued_->EndedWhole(inode)) || (view && view->attr.type == FileType::kDirectory);
  proto::RecallReply answer;
  answer.set_keep(proto::LEASE_NONE);
  const bool lowers_directory = MayReadOn(item) && view && complete_directory;
  if (lowers_directory) {
    answer.set_keep(proto::LEASE_READ);
  } else if (MayReadOn(item) && cache_->Lease(inode).kind == LeaseKind::kRead) {
    cache_->Lower(inode, item.number());  // it is lowered already
    answer.set_keep(proto::LEASE_READ);
  } else {
    // Also a write lease that nobody used (its caller gave up): the master has to recover what it announced.
    const auto reason = item.for_room() ? LeaseEvictor::Reason::kRoom : LeaseEvictor::Reason::kConflict;
    kernel_->InvalidateExposure(evictor_->Drop(inode, item.number(), reason));
  }
  // Also for a lease that was lowered here: this answer may overtake that request.
  if (complete_directory) {
    answer.mutable_commit()->set_inode(item.inode());
    answer.mutable_commit()->set_lease(item.number());
    answer.mutable_commit()->set_keep(answer.keep());
  }
  FinishRecall(item, std::move(answer));
  // Only now: a read lease can be evicted, and that release would end the write lease without its commit.
  if (lowers_directory) cache_->Lower(inode, item.number());
}

// The grant of the lease that is meant may still be on its way. What is cached is of an older one then, and
// the master may have truncated the file with the new one.
bool RecallHandler::MayReadOn(const proto::RecallItem& item) {
  return item.keep() == proto::LEASE_READ && cache_->Lease(InodeId(item.inode())).number >= item.number();
}

// Keeps a new lease briefly while operations follow each other closely, so that a burst does not pay a
// hand-over per record. A writer that alternates with another mount is idle, and returns it at once.
void RecallHandler::LetBurstGoOn(OpenFile& file, const proto::RecallItem& item) {
  const milliseconds allowed_turn(item.turn_ms());
  const bool for_reader = item.keep() == proto::LEASE_READ;
  while (!shutdown_->stopping()) {
    const uint64_t dirty_bytes = allowed_turn.count() == 0 && !for_reader ? 0 : file.data->DirtyBytes();
    steady_clock::duration pause{};
    {
      const MutexLock lock(file.mu);
      const int scale = file.appends.record_writers > 0 ? kBurstsPerRecordTurn : 1;
      steady_clock::duration length = scale * options_.burst;
      steady_clock::duration gap = scale * options_.burst_gap;
      if (const auto turn = file.turn.Length(allowed_turn, dirty_bytes); turn > length) {
        length = turn;
        gap = WriteTurn::kLongestPause;
      }
      const auto now = steady_clock::now();
      pause = std::min(file.lease.users() > 0 ? gap : file.left + gap - now, file.granted + length - now);
      if (for_reader && file.handles > 0 && file.turn.HasRoom(dirty_bytes))
        pause = std::max(pause, file.read_turn.writer_until() - now);
    }
    if (pause <= steady_clock::duration::zero()) return;
    std::this_thread::sleep_for(std::min<steady_clock::duration>(pause, milliseconds(10)));
  }
}

void RecallHandler::LetReaderGoOn(OpenFile& file, const proto::RecallItem& item) {
  while (!shutdown_->stopping() && item.keep() == proto::LEASE_NONE) {
    steady_clock::duration pause{};
    {
      const MutexLock lock(file.mu);
      const auto now = steady_clock::now();
      const auto idle_at = (file.lease.users() > 0 ? now : file.left) + ReadTurn::kLongestPause;
      pause = std::min(idle_at, file.granted + file.read_turn.ReaderLength()) - now;
    }
    if (pause <= steady_clock::duration::zero()) return;
    std::this_thread::sleep_for(pause);
  }
}

// On a slow link the file's bytes queue behind those of others, so any write that advances counts.
std::function<void(uint64_t)> RecallHandler::ProgressReporter(OpenFile& file, const proto::RecallItem& item) {
  const auto answers = [this]() -> uint64_t {
    return options_.counters == nullptr ? 0 : options_.counters->mutation_answers.load();
  };
  return [this, &file, &item, answers, reported = steady_clock::now(),
          before = std::pair(file.data->DirtyBytes(), answers())](uint64_t dirty) mutable {
    const auto now = steady_clock::now();
    if (now - reported < milliseconds(kProgressMs)) return;
    reported = now;
    const std::pair state(dirty, answers());
    proto::RecallReply partial;
    partial.set_inode(item.inode());
    partial.set_number(item.number());
    partial.set_dirty_bytes(dirty);
    partial.set_advancing(std::exchange(before, state) != state);
    if (partial.advancing()) {
      MutexLock lock(file.mu);
      file.flush_advanced = now;
    }
    session_->SendRecallReply(std::move(partial));
  };
}

void RecallHandler::ReturnLease(const FilePtr& file, const proto::RecallItem& item) {
  const bool may_read_on = MayReadOn(item);
  const std::function<void(uint64_t)> progress = ProgressReporter(*file, item);
  file->data->Expedite();
  const bool hands_over = !item.deleting() && cache_->Lease(file->inode).kind == LeaseKind::kWrite;
  if (hands_over) LetBurstGoOn(*file, item);
  if (!hands_over && !item.deleting() && !item.for_room()) LetReaderGoOn(*file, item);
  if (MutexLock lock(file->mu); !item.for_room()) file->contested_ns = file->shared.clock->NowNanos();
  kernel_->WriteBackMapped(file, [&] { progress(file->data->DirtyBytes()); });
  const auto turn_ended = steady_clock::now();
  const uint64_t dirty_bytes = file->data->DirtyBytes();
  file->data->ExpediteReads(true);
  const uint64_t entered_before = may_read_on ? 0 : DropPagesUnderLease(file);
  CloseGateBetweenAppends(*file, item.number(), [&] { progress(file->data->DirtyBytes()); });
  file->data->ExpediteReads(false);
  const CommitItem last = LastCommit(file, item, progress);  // lives until its mode is on its way
  const bool commits = last.lease.kind == LeaseKind::kWrite;
  const bool reads_on = may_read_on && last.keep == LeaseKind::kRead;
  proto::RecallReply answer;
  answer.set_still_open(last.still_open);
  answer.set_keep(reads_on ? proto::LEASE_READ : proto::LEASE_NONE);
  if (commits) {
    proto::InodeCommit* out = answer.mutable_commit();
    out->set_inode(item.inode());
    out->set_lease(last.lease.number);
    FillCommit(last.commit, out);
    out->set_keep(answer.keep());
    out->set_still_open(last.still_open);
  }
  bool late = false;
  bool superseded = false;  // by a lease that this recall does not mean
  {
    MutexLock lock(file->mu);
    late = file->lease.entered() != entered_before;
    superseded = file->lease.held().number > item.number();
    if (commits) {
      cache_->SetWritten(file->inode, last.lease.number, file->data->Size(), last.commit.mtime,
                         AllocatedChange(last.commit));
      if (std::exchange(file->taken_by_read, false)) file->reads_before_writes = false;
    }
    if (hands_over) file->turn.OnHandedOver(steady_clock::now() - turn_ended, dirty_bytes);
    if (!superseded) EndLease(*file, FileLease::Reason::kRecalled);
  }
  if (reads_on) {
    cache_->Lower(file->inode, item.number());
  } else {
    (void)access_times_->DropLease(file->inode, item.number());  // a file exposes no names
  }
  if (superseded) OpenGate(*file);
  // Operations that entered after the pages were dropped may have brought some back.
  if (!reads_on && (late || item.keep() == proto::LEASE_READ))
    kernel_->InvalidateInodeBounded(file->inode, file);
  const uint64_t renewal = FinishRecall(item, std::move(answer));
  // The master records the hold of a commit even if a read lease stays.
  const bool told_open = last.still_open && (commits || !reads_on);
  bool closed_since = false;
  {
    MutexLock lock(file->mu);
    if (commits) file->uncommitted.OnReturnSent(renewal);
    closed_since = told_open && file->handles == 0;
    // Not an orphan: the name that is being removed may stay after all.
    file->held_at_master |= told_open && !closed_since;
    if (!superseded) file->lease.OnAnswered();
    ++file->shared.lease_ends;
    file->changed.NotifyAll();
  }
  if (closed_since) holds_->CloseLater(file->inode);
}

CommitItem RecallHandler::LastCommit(const FilePtr& file, const proto::RecallItem& item,
                                     const std::function<void(uint64_t)>& progress) {
  CommitItem last{.file = file, .keep = LeaseKind::kRead};
  {
    MutexLock lock(file->mu);
    last.still_open = file->handles > 0;
    const HeldLease granted = cache_->Lease(file->inode);
    if (granted.number <= item.number() && !AttachUnusedLease(*file, granted, *cache_))
      last.keep = LeaseKind::kNone;
    if (!file->lease.writing() || file->lease.held().number > item.number()) return last;
    last.lease = file->lease.held();
  }
  // Flush even before an unlink: others may have the file open, and the unlink may fail.
  commits_->TakeLast(rules_.Hold(ClientRule::kFlushBeforeAnswer)
                         ? file->data->FlushAndSeal(progress)
                         : Result<PendingCommit>(file->data->TakeCommit()),
                     &last);
  return last;
}

// Pages go while operations still run under the lease: whoever has one locked can finish.
uint64_t RecallHandler::DropPagesUnderLease(const FilePtr& file) {
  uint64_t entered_before = 0;
  for (int pass = 0; pass < kInvalidatePasses; ++pass) {
    {
      MutexLock lock(file->mu);
      entered_before = file->lease.entered();
    }
    kernel_->InvalidateInodeBounded(file->inode, file);
    MutexLock lock(file->mu);
    if (file->lease.users() == 0 && file->lease.entered() == entered_before) break;
  }
  return entered_before;
}

}  // namespace cairn::client
