// Leases that end: recalled by the master, evicted for space, or lost with the session. client_impl.h says
// why this cannot deadlock.
#include <algorithm>
#include <utility>

#include "client/impl/client_impl.h"
#include "common/log.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr int kInvalidatePasses = 3;
constexpr auto kPagesWait = milliseconds(2'000);  // for the kernel to drop pages
constexpr uint64_t kPageBytesPerMilli = 4u << 20;  // of a large file they take longer
constexpr auto kMostForPages = milliseconds(200);
constexpr auto kPagesWaitContended =
    milliseconds(20);  // when an operation of this mount waits for the same lease
constexpr uint64_t kPageBytes = 4096;
constexpr size_t kEvictBatch = 256;
constexpr size_t kAnswersKept = 4'096;
constexpr int64_t kProgressMs = 1'000;

// Work in the kernel that is waited for with a bound.
struct Invalidation {
  std::mutex mu;
  std::condition_variable changed;
  bool done = false;

  void Finish() {
    std::lock_guard lock(mu);
    done = true;
    changed.notify_all();
  }
  bool WaitFor(steady_clock::duration time) {
    std::unique_lock lock(mu);
    return changed.wait_for(lock, time, [&] { return done; });
  }
};

}  // namespace

bool ClientImpl::BeginRecall(const proto::RecallItem& item) {
  std::lock_guard lock(recalls_mu_);
  if (!running_recalls_.emplace(item.inode(), item.number(), item.keep()).second) return false;
  const auto it = answered_recalls_.find(item.inode());
  if (it == answered_recalls_.end() || it->second.answer.number() != item.number() ||
      it->second.keep != item.keep()) {
    return true;
  }
  running_recalls_.erase({item.inode(), item.number(), item.keep()});
  workers_->Run([this, answer = it->second.answer] { session_->SendRecallReply(answer); });
  return false;
}

void ClientImpl::FinishRecall(const proto::RecallItem& item, proto::RecallReply answer) {
  {
    std::lock_guard lock(recalls_mu_);
    running_recalls_.erase({item.inode(), item.number(), item.keep()});
    const auto [it, fresh] = answered_recalls_.try_emplace(item.inode());
    // Lowered first and given back now: if the answer to the lowering did not arrive, its commit is needed
    // here.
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
  session_->SendRecallReply(std::move(answer));
}

void ClientImpl::OnRecall(const proto::Recall& recall) {
  for (const proto::RecallItem& item : recall.items()) {
    if (!BeginRecall(item)) continue;
    recalls_.fetch_add(1, std::memory_order_relaxed);
    // At once: what is answered from the cache from now on must not outlive the recall in the kernel.
    cache_->MarkRecalled(InodeId(item.inode()), item.number(), item.keep() == proto::LEASE_READ ? LeaseKind::kRead : LeaseKind::kNone);
    if (item.keep() == proto::LEASE_NONE && !item.deleting()) cache_->NoteContended(InodeId(item.inode()));
    workers_->Run([this, item] { HandleRecall(item); });
  }
}

void ClientImpl::HandleRecall(proto::RecallItem item) {
  const InodeId inode(item.inode());
  proto::RecallReply answer;
  answer.set_inode(item.inode());
  answer.set_number(item.number());
  answer.set_keep(proto::LEASE_NONE);
  const FilePtr file = FindFile(inode);
  std::shared_ptr<const void> until_answered;
  if (file) {
    until_answered = ReturnLease(file, item, &answer);
  } else if (MayReadOn(item) && cache_->Lease(inode).kind == LeaseKind::kRead) {
    cache_->Lower(inode, item.number());  // it is lowered already
    answer.set_keep(proto::LEASE_READ);
  } else {
    // Also a write lease that nobody used (its caller gave up): the master has to recover what it announced.
    Exposure exposure = DropLease(inode, item.number());
    exposure.pages |= FindFile(inode) != nullptr;  // opened in the meantime
    InvalidateExposure(exposure);
  }
  answer.set_done(true);
  const bool told_open = answer.still_open() && answer.keep() == proto::LEASE_NONE;
  FinishRecall(item, std::move(answer));
  if (!file) return;
  bool closed_since = false;
  {
    std::lock_guard lock(file->mu);
    closed_since = told_open && file->handles == 0;
    file->held_at_master |= told_open && !closed_since;  // not an orphan: the name that is being removed may stay after all
    if (std::exchange(file->returning, false)) ++detached_;
    file->changed.notify_all();
  }
  if (closed_since) {
    std::lock_guard lock(write_back_mu_);
    holds_to_close_.push_back(inode);
  }
  DropIfUnused(file);
}

// The grant of the lease that is meant may still be on its way. What is cached is of an older one then, and the master may have truncated the
// file with the new one.
bool ClientImpl::MayReadOn(const proto::RecallItem& item) {
  return item.keep() == proto::LEASE_READ && cache_->Lease(InodeId(item.inode())).number >= item.number();
}

// A lease that changed hands for every record of a burst would cost each of them a hand-over. So it stays for a moment after it was
// granted, while one operation closely follows the other. Who takes turns with another mount is not at it any more when the recall
// comes, and gives it back at once.
void ClientImpl::LetBurstGoOn(OpenFile& file) {
  std::unique_lock lock(file.mu);
  const auto end = file.granted + burst_;
  for (auto now = steady_clock::now(); now < end && !stopping_; now = steady_clock::now()) {
    const bool inside = file.users > 0;
    if (!inside && now - file.left >= burst_gap_) return;
    const steady_clock::duration pause = inside ? burst_gap_ : burst_gap_ - (now - file.left);
    lock.unlock();
    std::this_thread::sleep_for(std::min({pause, end - now, steady_clock::duration(milliseconds(10))}));
    lock.lock();
  }
}

std::shared_ptr<const void> ClientImpl::ReturnLease(const FilePtr& file, const proto::RecallItem& item,
                                                    proto::RecallReply* answer) {
  std::shared_ptr<const void> until_answered;
  bool keep_read = MayReadOn(item);
  auto last_progress = steady_clock::now();
  const auto progress = [&](uint64_t dirty) {
    const auto now = steady_clock::now();
    if (now - last_progress < milliseconds(kProgressMs)) return;
    last_progress = now;
    proto::RecallReply partial;
    partial.set_inode(item.inode());
    partial.set_number(item.number());
    partial.set_dirty_bytes(dirty);
    session_->SendRecallReply(std::move(partial));
  };
  if (!item.deleting() && cache_->Lease(file->inode).kind == LeaseKind::kWrite) LetBurstGoOn(*file);
  // Pages go while operations still run under the lease: whoever has one locked can finish.
  uint64_t entered_before = 0;
  bool late = false;
  for (int pass = 0; !keep_read && pass < kInvalidatePasses; ++pass) {
    {
      std::lock_guard lock(file->mu);
      entered_before = file->entered;
    }
    InvalidateInodeBounded(file->inode, file);
    std::lock_guard lock(file->mu);
    if (file->users == 0 && file->entered == entered_before) break;
  }
  BeginTransition(*file, false, [&] { progress(file->data->DirtyBytes()); });
  {
    // Another recall of the same lease has taken what was written, and has not told the master yet. An answer without it would end the lease.
    std::unique_lock lock(file->mu);
    file->changed.wait_for(lock, kPagesWait, [&file] { return !file->returning; });
  }
  bool still_open = false;
  {
    std::lock_guard lock(file->mu);
    late = file->entered != entered_before;
    still_open = file->handles > 0;
  }
  {
    std::unique_lock lock(file->attach_mu);
    file->taking_lease = true;
    const HeldLease held = cache_->Lease(file->inode);
    // Created and not written yet: the chunk announced with it is given back as never begun.
    if (file->attached.kind == LeaseKind::kNone && held.kind == LeaseKind::kWrite &&
        held.number <= item.number()) {
      const auto view = cache_->Peek(file->inode);
      file->data->AttachWrite(Epoch(held.number), view ? view->attr.size : 0,
                              cache_->Layout(file->inode, held.number));
      file->attached = held;
    }
    const bool covered = file->attached.kind != LeaseKind::kNone && file->attached.number <= item.number();
    if (covered && file->attached.kind == LeaseKind::kWrite) {
      PendingCommit commit;
      // Also when the last name is going: others may have the file open, and the removal may still fail. Whoever only looks at the file
      // does not wait for chunkservers.
      lock.unlock();
      auto sealed = rules_.Hold(ClientRule::kFlushBeforeAnswer) ? file->data->FlushAndSeal(progress)
                                                                : Result<PendingCommit>(file->data->TakeCommit());
      lock.lock();
      if (sealed.ok()) {
        commit = *std::move(sealed);
      } else {
        // Given back all the same; the master recovers the chunks that stay unsealed, and handles hear of
        // what is lost.
        CAIRN_LOG(Warning, "inode {}: giving back a lease with unresolved writes: {}", ToString(file->inode),
                  sealed.status().ToString());
        commit = file->data->TakeCommit();
        keep_read = false;  // what is read after the recovery may be something else
      }
      CompleteCommit(file, &commit);
      until_answered = commit.rights_under_way;
      {
        std::lock_guard lock2(file->mu);
        file->written = false;
        if (std::exchange(file->taken_by_read, false)) file->reads_before_writes = false;
      }
      proto::InodeCommit* out = answer->mutable_commit();
      out->set_inode(item.inode());
      out->set_lease(file->attached.number);
      FillCommit(commit, out);
      out->set_keep(keep_read ? proto::LEASE_READ : proto::LEASE_NONE);
      out->set_still_open(still_open);
      cache_->SetWritten(file->inode, file->data->Size(), commit.mtime, AllocatedChange(commit));
    }
    if (covered) {
      {
        std::lock_guard lock2(file->mu);
        file->returning = true;
        file->synced_tenure = 0;  // the master has yet to bring to its disk what it is told now
      }
      ++detached_;
      file->data->Detach();
      file->attached = {};
    }
  }
  answer->set_still_open(still_open);
  answer->set_keep(keep_read ? proto::LEASE_READ : proto::LEASE_NONE);
  if (keep_read) {
    cache_->Lower(file->inode, item.number());
  } else {
    (void)DropLease(file->inode, item.number());  // a file exposes no names
  }
  EndTransition(*file);
  const bool failed_to_keep = item.keep() == proto::LEASE_READ;
  // Operations that entered after the pages were dropped may have brought some back.
  if ((late || failed_to_keep) && !keep_read) InvalidateInodeBounded(file->inode, file);
  return until_answered;
}

void ClientImpl::InvalidateInodeBounded(InodeId inode, const FilePtr& file) {
  if (listener_ == nullptr) return;
  auto work = std::make_shared<Invalidation>();
  invalidators_->Run([this, inode, work] {
    listener_->InvalidateInode(inode, /*data=*/rules_.Hold(ClientRule::kPagesBeforeAnswer));
    work->Finish();
  });
  const auto give_up = steady_clock::now() + kPagesWait;
  // To drop many pages takes a while without anybody in the way.
  const auto for_pages = file ? milliseconds(file->data->Size() / kPageBytesPerMilli) : milliseconds(0);
  while (!work->WaitFor(kPagesWaitContended + std::min(for_pages, kMostForPages))) {
    if (steady_clock::now() >= give_up) {
      CAIRN_LOG(Warning, "the kernel has not dropped the pages of inode {} yet", ToString(inode));
      return;
    }
    if (!file) continue;
    // A write of this mount may hold the very page, and wait for the lease that this recall is to give away.
    if (InvalidateAround(inode, *file)) return;
  }
}

// The kernel drops pages in their order, and stops at one that is locked. If that is for operations which wait for the lease, the others go
// without it. False: nobody waits.
bool ClientImpl::InvalidateAround(InodeId inode, OpenFile& file) {
  std::vector<std::pair<uint64_t, uint64_t>> awaited;
  {
    std::lock_guard lock(file.mu);
    if (file.acquiring == 0) return false;
    awaited = file.awaited;
  }
  std::sort(awaited.begin(), awaited.end());
  auto work = std::make_shared<Invalidation>();
  invalidators_->Run([this, inode, awaited = std::move(awaited), work] {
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

void ClientImpl::InvalidateExposure(const Exposure& exposure) {
  InvalidateNames(exposure);
  InvalidateInode(exposure);
}

void ClientImpl::InvalidateInode(const Exposure& exposure) {
  if (listener_ == nullptr) return;
  if (exposure.pages) {
    InvalidateInodeBounded(exposure.inode, FindFile(exposure.inode));
  } else {
    // Attributes alone wait for nobody in the kernel. Many thousand such leases a second are given back while a large tree is listed.
    listener_->InvalidateInode(exposure.inode, false);
  }
}

void ClientImpl::InvalidateNames(const Exposure& exposure) {
  if (listener_ != nullptr && exposure.names && rules_.Hold(ClientRule::kNamesBeforeAnswer)) listener_->InvalidateNames(exposure.inode);
}

// The kernel follows the changes that it asks for by itself, but of this one it believes that it failed.
void ClientImpl::OnUnawaited(const proto::Reply& reply) {
  if (listener_ == nullptr || reply.log_index() == 0 || (!reply.has_entry() && !reply.has_remove())) return;
  const proto::RemoveResult& removed = reply.remove();
  std::vector<Exposure> exposures;
  for (const proto::Attr* attr : {&reply.entry().parent_attr(), &reply.entry().attr(), &removed.parent_attr(), &removed.new_parent_attr(),
                                  &removed.inode_attr(), &removed.replaced_attr()}) {
    if (attr->inode() == 0) continue;
    exposures.push_back(cache_->ExposureOf(InodeId(attr->inode())));
    exposures.back().pages = false;
  }
  invalidators_->Run([this, exposures = std::move(exposures)] {
    for (const Exposure& exposure : exposures) InvalidateExposure(exposure);
  });
}

void ClientImpl::DropLost(std::vector<Exposure> exposures) {
  if (!rules_.Hold(ClientRule::kLostSessionPurges)) exposures.clear();
  // Others may be writing already. Once more below: who was inside meanwhile may have brought pages back. What is open first: its pages are
  // read without asking.
  std::stable_partition(exposures.begin(), exposures.end(), [this](const Exposure& exposure) { return FindFile(exposure.inode) != nullptr; });
  for (const Exposure& exposure : exposures) InvalidateInode(exposure);
  for (const Exposure& exposure : exposures) InvalidateNames(exposure);  // last: they may have to be waited out
  std::vector<FilePtr> files;
  {
    std::lock_guard lock(files_mu_);
    for (const auto& [inode, file] : files_) files.push_back(file);
  }
  for (const FilePtr& file : files) {
    BeginTransition(*file, false, [] {});
    {
      std::lock_guard lock(file->attach_mu);
      // Whatever was attached under a lease that is gone; one granted since then has another tenure.
      if (file->attached.kind != LeaseKind::kNone &&
          cache_->Lease(file->inode).tenure != file->attached.tenure) {
        file->data->Detach();
        file->attached = {};
        LoseHeld(*file);
      }
    }
    EndTransition(*file);
    DropIfUnused(file);
  }
  std::unordered_set<InodeId> open;
  for (const FilePtr& file : files) open.insert(file->inode);
  for (const Exposure& exposure : exposures) {
    if (open.contains(exposure.inode)) InvalidateExposure(exposure);
  }
  --purges_;
}

void ClientImpl::OnResumed(const proto::HelloReply& reply, bool restarted, bool lost_tail) {
  locks_->OnResumed(reply, restarted);
  const std::unordered_set<uint64_t> rejected(reply.rejected_claims().begin(), reply.rejected_claims().end());
  // A master that forgot answered mutations may contradict anything cached; what is being written is told to
  // it again.
  const auto keep = lost_tail ? LeaseCache::Keep::kClaimedWrite : LeaseCache::Keep::kClaimed;
  auto dropped = cache_->DropExcept(keep, rejected);
  if (dropped.empty()) return;
  CAIRN_LOG(Info, "{}: {} leases were not kept", restarted ? "the master has restarted" : "connected to the master again", dropped.size());
  ++purges_;
  workers_->Run([this, dropped = std::move(dropped)]() mutable { DropLost(std::move(dropped)); });
}

void ClientImpl::OnSessionLost() {
  locks_->OnSessionLost();
  auto dropped = cache_->DropExcept(LeaseCache::Keep::kNothing, {});
  CAIRN_LOG(Warning,
            "the session was lost, and {} leases with it; writes that no chunkserver confirmed are lost",
            dropped.size());
  ++purges_;
  workers_->Run([this, dropped = std::move(dropped)]() mutable { DropLost(std::move(dropped)); });
}

void ClientImpl::Evict() {
  while (cache_->OverBound() && !stopping_) {
    std::unordered_set<InodeId> in_use;
    {
      std::lock_guard lock(files_mu_);
      for (const auto& [inode, file] : files_) in_use.insert(inode);
    }
    const auto cold = cache_->Coldest(kEvictBatch, [&](InodeId inode) { return in_use.contains(inode); });
    if (cold.empty()) break;  // everything is in use
    std::vector<Exposure> exposures;
    proto::Request request;
    for (const auto& [inode, number] : cold) {
      cache_->MarkRecalled(inode, number);
      exposures.push_back(DropLease(inode, number));
      exposures.back().pages |= FindFile(inode) != nullptr;  // opened in the meantime
    }
    for (const Exposure& exposure : exposures) {
      InvalidateExposure(exposure);
    }
    for (const auto& [inode, number] : cold) {
      proto::ReleaseItem* item = request.mutable_release()->add_items();
      item->set_inode(inode.value());
      item->set_number(number);
      if (const FilePtr file = FindFile(inode)) {  // opened in the meantime
        std::lock_guard lock(file->mu);
        item->set_still_open(file->handles > 0);
        file->held_at_master |= file->handles > 0;
      }
    }
    const Status status = CallSystem(std::move(request)).status();
    if (!status.ok()) CAIRN_LOG(Debug, "releasing leases: {}", status.ToString());
  }
  evicting_ = false;
}

}  // namespace cairn::client
