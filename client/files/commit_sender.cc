#include "client/files/commit_sender.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <mutex>
#include <utility>

#include "client/interrupt.h"
#include "client/session/convert.h"
#include "common/log.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr int64_t kCommitTimeoutMs = 10'000;

// Waits for commits that widen the mode, so that a later change that narrows it cannot overtake them.
Status AwaitRights(OpenFile& file, Deadline deadline) CAIRN_REQUIRES(file.mu) {
  while (file.rights_under_way > 0) {
    AboutToWait(Awaited::kMaster);
    file.changed.WaitFor(file.mu, milliseconds(50));
    if (file.rights_under_way == 0) break;
    if (ThreadInterrupted())
      return Status(StatusCode::kInterrupted,
                    "interrupted while an earlier change of mode was sent to the master");
    if (steady_clock::now() >= deadline)
      return Status(StatusCode::kTimeout, "inode " + ToString(file.inode) +
                                              ": the master does not answer an earlier change of its mode");
  }
  return Status::Ok();
}

}  // namespace

CommitSender::CommitSender(Session* session, LeaseCache* cache, ShutdownState* shutdown,
                           WrittenFileSet* written, OpenFileTable* files, int64_t request_timeout_ms)
    : session_(session),
      cache_(cache),
      shutdown_(shutdown),
      written_(written),
      files_(files),
      request_timeout_ms_(request_timeout_ms) {}

CommitItem CommitSender::Take(const FilePtr& file) {
  CommitItem item{.file = file};
  MutexLock lock(file->mu);
  item.lease = file->lease.held();
  file->written = false;  // a write after this is committed by the next round
  if (!file->lease.writing()) return item;
  item.commit = file->data->TakeCommit();
  Complete(file, &item.commit);
  return item;
}

void CommitSender::TakeLast(Result<PendingCommit> sealed, CommitItem* item) {
  const FilePtr& file = item->file;
  if (!sealed.ok()) {
    // Replicas may be sealed already, so the lease goes all the same. The master recovers the chunks that
    // stay unsealed, and may find other bytes than those read here. Only the seal fails if the file is just
    // being deleted or replaced.
    if (!file->data->Clean())
      CAIRN_LOG(Warning, "inode {}: giving back a lease with unresolved writes: {}", ToString(file->inode),
                sealed.status().ToString());
    item->keep = LeaseKind::kNone;
  }
  item->commit = sealed.ok() ? *std::move(sealed) : file->data->TakeCommit();
  MutexLock lock(file->mu);
  Complete(file, &item->commit);
  file->written = false;
  file->uncommitted.OnReturning();
}

void CommitSender::Complete(const FilePtr& file, PendingCommit* commit) {
  if (commit->mtime && file->ignored_mtime == commit->mtime) commit->mtime.reset();
  if (commit->mtime) {
    commit->writers = file->writers;
    file->writers_told = true;
  }
  // A write that is under way may have sent mutations, and not set the mtime yet.
  if (file->handles != 0 || file->written) commit->timed_chunks.clear();
  commit->held = std::exchange(file->held, std::nullopt);
  if (commit->held && commit->held->add_mode != 0) {
    ++file->rights_under_way;
    commit->rights_under_way = std::shared_ptr<const void>(file.get(), [file](const void*) {
      MutexLock done(file->mu);
      --file->rights_under_way;
      file->changed.NotifyAll();
    });
  }
  // The file may have been read since, and the master may have that newer atime already.
  if (!commit->held || !commit->held->atime) return;
  if (const auto view = cache_->Peek(file->inode))
    commit->held->atime = std::max(*commit->held->atime, view->attr.atime);
}

void CommitSender::Restore(CommitItem& item) {
  OpenFile& file = *item.file;
  PendingCommit commit = std::exchange(item.commit, {});
  const auto released_unlocked = std::move(commit.rights_under_way);
  {
    MutexLock lock(file.mu);
    if (file.lease.held().tenure != item.lease.tenure) return;
    if (commit.held && file.held) commit.held->Merge(*file.held);  // set since
    if (commit.held) file.held = commit.held;
    if (file.lease.held() == item.lease) file.data->RestoreCommit(std::move(commit));
  }
  written_->Mark(item.file, /*unsynced=*/false);
}

void CommitSender::Send(std::vector<CommitItem>& items) {
  CommitAnswered(session_->Call(CommitRequest(items), {.raw = true}), items);
}

Status CommitSender::Commit(const FilePtr& file, const std::function<void()>& meanwhile, int64_t timeout_ms) {
  std::unique_lock order(file->order_mu, std::defer_lock);
  CAIRN_RETURN_IF_ERROR(LockInterruptibly(order));
  std::vector items{Take(file)};
  if (items.front().commit.empty()) {
    meanwhile();
    return Status::Ok();
  }
  const auto ticket = session_->Begin(CommitRequest(items), {.timeout_ms = timeout_ms, .raw = true});
  meanwhile();
  CommitAnswered(ticket.ok() ? session_->Wait(*ticket) : ticket.status(), items);
  if (!items.front().result.ok()) Restore(items.front());
  return items.front().result;
}

void CommitSender::SendInBackground(std::vector<CommitItem>& items) {
  const int64_t timeout_ms = std::min(kCommitTimeoutMs, request_timeout_ms_);
  CommitAnswered(session_->Call(CommitRequest(items), {.timeout_ms = timeout_ms, .raw = true}), items);
}

void CommitSender::OnReply(const proto::WriteBackOp& sent, const proto::Reply& reply) {
  const auto& failures = reply.write_back().failures();
  if (reply.status().code() != 0 && failures.empty()) return;
  for (const proto::InodeCommit& commit : sent.commits()) {
    const auto failure = std::find_if(failures.begin(), failures.end(),
                                      [&](const auto& each) { return each.inode() == commit.inode(); });
    files_->Visit(InodeId(commit.inode()), [&](OpenFile& file) {
      MutexLock lock(file.mu);
      if (failure == failures.end())
        return file.uncommitted.OnCommitted(commit.size(), FromProto(commit.ctime()));
      const StatusCode code = FromProto(failure->status()).code();
      const bool last_chance = code == StatusCode::kLeaseLost || commit.keep() != proto::LEASE_WRITE;
      if (last_chance && !commit.times_follow() && code != StatusCode::kStaleHandle)
        LoseUncommitted(file, session_->answered_renewal());
    });
  }
}

void CommitSender::SendDurable(std::vector<CommitItem>& items) {
  proto::Request request = CommitRequest(items);
  request.mutable_write_back()->set_durable(true);
  CommitAnswered(session_->Call(std::move(request), {.raw = true}), items);
}

Status CommitSender::TellHeld(const FilePtr& file) {
  const Deadline deadline = DeadlineAfter(request_timeout_ms_);
  AwaitReturned(*file);
  {
    MutexLock lock(file->mu);
    CAIRN_RETURN_IF_ERROR(AwaitRights(*file, deadline));
    if (!file->held) return Status::Ok();
  }
  CAIRN_ASSIGN_OR_RETURN(const FileUse use, EnterIfWriting(file, deadline));
  Status status = use ? Commit(file) : Status::Ok();
  return IsOver(status) ? Status::Ok() : status;  // they went with the lease
}

void CommitSender::TellHole(const FilePtr& file) {
  if (!EndsInHole(*file) || !Connected()) return;
  const Result<FileUse> use = EnterIfWriting(file, DeadlineAfter(request_timeout_ms_));
  // Write-back repeats it, and a refusal counts as a loss.
  if (use.ok() && *use) (void)Commit(file, [] {}, std::min(kCommitTimeoutMs, request_timeout_ms_));
}

Status CommitSender::TellRights(InodeId inode) {
  const FilePtr file = files_->Find(inode);
  if (!file) return Status::Ok();
  {
    MutexLock lock(file->mu);
    const bool given = file->rights_under_way > 0 || (file->held && file->held->add_mode != 0);
    if (!given) return Status::Ok();
  }
  return TellHeld(file);
}

proto::Request CommitSender::CommitRequest(const std::vector<CommitItem>& items) {
  proto::Request request;
  proto::WriteBackOp* op = request.mutable_write_back();
  for (const CommitItem& item : items) {
    proto::InodeCommit* commit = op->add_commits();
    commit->set_inode(item.file->inode.value());
    commit->set_lease(item.lease.number);
    FillCommit(item.commit, commit);
    // Keep a read lease, because the cache is in use until the reply. LowerIdle releases it afterwards.
    commit->set_keep(item.keep == LeaseKind::kWrite                            ? proto::LEASE_WRITE
                     : item.keep == LeaseKind::kRead || !shutdown_->stopping() ? proto::LEASE_READ
                                                                               : proto::LEASE_NONE);
    commit->set_still_open(item.still_open);
    cache_->SetWritten(item.file->inode, item.lease.number, item.file->data->Size(), item.commit.mtime,
                       AllocatedChange(item.commit));
  }
  request.mutable_credentials()->set_groups_known(true);
  return request;
}

void CommitSender::CommitAnswered(const Result<proto::Reply>& reply, std::vector<CommitItem>& items) {
  if (!reply.ok()) {
    for (CommitItem& item : items) item.result = reply.status();
    return;
  }
  const Status status = FromProto(reply->status());
  const auto& failures = reply->write_back().failures();
  if (!status.ok() && failures.empty()) {
    for (CommitItem& item : items) item.result = status;
    return;
  }
  for (const proto::CommitFailure& failure : failures) {
    for (CommitItem& item : items) {
      if (item.file->inode.value() == failure.inode()) item.result = FromProto(failure.status());
    }
  }
  for (const CommitItem& item : items) {
    if (item.commit.held && item.result.ok()) cache_->HeldTold(item.file->inode);
  }
}

}  // namespace cairn::client
