#include "client/files/lease_gate.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/client.h"
#include "client/files/append_hold.h"
#include "client/interrupt.h"
#include "client/session/wait_limit.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

// Whoever wrote a file so short a time ago does so again when the kernel looks for what a write takes away.
constexpr int64_t kStillWritingNanos = kNanosPerSecond;
constexpr uint32_t kLayoutChunks = 16;  // asked for with a lease
// A write that comes so soon after the read for which a lease was asked belongs to it.
constexpr int64_t kReadBeforeWriteNanos = 20 * kNanosPerMilli;

bool Grants(const proto::Reply& reply, InodeId inode, LeaseKind kind) {
  return std::any_of(reply.leases().begin(), reply.leases().end(), [&](const proto::Lease& lease) {
    if (lease.inode() != inode.value()) return false;
    return lease.mode() == proto::LEASE_WRITE ||
           (kind == LeaseKind::kRead && lease.mode() == proto::LEASE_READ);
  });
}

}  // namespace

LeaseGate::LeaseGate(Session* session, LeaseCache* cache, MasterCalls* master, OpenFileTable* files,
                     WrittenFileSet* written, const Clock* clock, int64_t request_timeout_ms)
    : session_(session),
      cache_(cache),
      master_(master),
      files_(files),
      written_(written),
      clock_(clock),
      request_timeout_ms_(request_timeout_ms) {}

Result<FileUse> LeaseGate::Enter(const FilePtr& file, const LeaseNeed& need, const Caller& caller) {
  // For leases that are recalled as fast as they come. Each long wait below has a limit of its own.
  WaitLimit limit(DeadlineAfter(request_timeout_ms_));
  bool must_ask = need.truncate_to_zero;
  while (true) {
    if (!session_->LeasesValid()) {
      CAIRN_RETURN_IF_ERROR(session_->WaitLeasesValid(TimeLeftMs(request_timeout_ms_)));
      limit.Skip();
    }
    if (!must_ask) {
      CAIRN_ASSIGN_OR_RETURN(FileUse use, EnterGate(file, DeadlineAfter(request_timeout_ms_)));
      CAIRN_ASSIGN_OR_RETURN(const bool attached, Attach(file, need, &use));
      if (attached && session_->LeasesValid()) return use;
    }
    if (limit.Expired()) {
      ChargeFailedWait(request_timeout_ms_);
      return Status(StatusCode::kTimeout, "no lease on inode " + ToString(file->inode) + " after " +
                                              std::to_string(request_timeout_ms_) +
                                              " ms: others keep using it");
    }
    Status acquired;
    bool lease_is_here = false;
    {
      // An append may have got the lease since. This request is then queued behind a recall that waits for the
      // append, which may wait for a page that this operation has locked.
      const InterruptScope scope([&] { return lease_is_here |= need.locked.first != need.locked.second && RecallAwaitsAppend(*file); });
      acquired = Acquire(file, need, caller);
      if (!acquired.ok() && need.ask > need.kind && acquired.code() != StatusCode::kInterrupted) {
        // More was asked for than is needed (the master's disk may be too full for writers).
        acquired = Acquire(file, {.kind = need.kind, .offset = need.offset, .locked = need.locked}, caller);
      }
    }
    if (lease_is_here && acquired.code() == StatusCode::kInterrupted) continue;
    if (acquired.code() == StatusCode::kLeaseLost && !need.truncate_to_zero) {  // the session was lost meanwhile: the next one is asked
      std::this_thread::sleep_for(milliseconds(1));
      continue;
    }
    CAIRN_RETURN_IF_ERROR(acquired);
    must_ask = false;
    {
      FileUse use(file.get());  // entered by the session's reader
      CAIRN_ASSIGN_OR_RETURN(const bool attached, Attach(file, need, &use));
      if (attached) return use;
    }
    if (need.truncated != nullptr && *need.truncated != Truncated::kNotYet) *need.truncated = Truncated::kEarlier;
    std::this_thread::sleep_for(milliseconds(1));  // what was granted is just being given back
  }
}

void LeaseGate::NoteGrant(OpenFile& file, const LeaseNeed& need, LeaseKind held_before) {
  const int64_t now = clock_->NowNanos();
  MutexLock lock(file.mu);
  const bool write = need.kind == LeaseKind::kWrite;
  if (!write) file.read_granted_ns = now;
  file.taken_by_read = !write && need.ask == LeaseKind::kWrite;
  if (write && held_before == LeaseKind::kRead && now - file.read_granted_ns < kReadBeforeWriteNanos)
    file.reads_before_writes = true;
}

Status LeaseGate::Acquire(const FilePtr& file, const LeaseNeed& need, const Caller& caller) {
  const LeaseKind kind = std::max(need.kind, need.ask);
  const LeaseKind held_before = cache_->Lease(file->inode).kind;
  std::optional<Acquiring> waiting(std::in_place, *file, need.locked);
  bool entered = false;
  const auto asked = steady_clock::now();
  const auto on_reply = [&](const proto::Reply& reply) {
    if (!Grants(reply, file->inode, kind)) return;
    MutexLock lock(file->mu);
    file->lease.EnterWithGrant();
    file->granted = steady_clock::now();
    if (kind == LeaseKind::kWrite) file->read_turn.OnWriteGranted(file->granted, file->granted - asked);
    entered = true;
  };
  const auto make = [&] {
    proto::Request request;
    proto::LeaseOp* op = request.mutable_lease();
    op->set_inode(file->inode.value());
    op->set_mode(kind == LeaseKind::kWrite ? proto::LEASE_WRITE : proto::LEASE_READ);
    // The chunk that will be written is announced with the lease: one round trip. Every chunk that is announced in vain has to be
    // given back.
    op->set_count(kind == LeaseKind::kRead ? kLayoutChunks : need.truncate_to_zero || need.offset ? 1 : 0);
    if (need.offset && file->chunk_bytes != 0) op->set_first(*need.offset / file->chunk_bytes);
    if (need.truncated != nullptr && *need.truncated != Truncated::kNotYet) return request;
    op->set_truncate_to_zero(need.truncate_to_zero);
    op->set_open_for_write(need.open_for_write);
    op->set_shrink_to(need.shrink_to);
    return request;
  };
  auto reply = master_->CallAs(caller, make(), on_reply);
  // Permission was checked when the file was opened, and stays with the descriptor.
  if (reply.code() == StatusCode::kAccessDenied) reply = master_->CallSystem(make(), on_reply);
  waiting.reset();
  if (!reply.ok()) return reply.status();
  if (!entered) {
    return Status(StatusCode::kUnavailable, "the master granted no lease on inode " + ToString(file->inode));
  }
  if (need.truncated != nullptr && reply->layout().truncated()) *need.truncated = Truncated::kUnderThisLease;
  if (need.truncated != nullptr && reply->layout().truncated_earlier()) *need.truncated = Truncated::kEarlier;
  NoteGrant(*file, need, held_before);
  return Status::Ok();
}

Result<bool> LeaseGate::Attach(const FilePtr& file, const LeaseNeed& need, FileUse* use) {
  {
    MutexLock lock(file->mu);
    CAIRN_RETURN_IF_ERROR(AwaitAttachable(*file, need.locked));
    const std::optional<NodeView> view = cache_->Peek(file->inode);
    if (!view || view->lease.kind < need.kind) return false;
    use->set_lease(view->lease);
    if (view->lease == file->lease.held()) return true;
    AttachLease(*file, *view, *cache_);
    cache_->NoteData(file->inode);
  }
  if (use->lease().kind == LeaseKind::kWrite) written_->Keep(file);
  return true;
}

Result<FileUse> LeaseGate::EnterIfHolding(const FilePtr& file, Deadline deadline) {
  CAIRN_ASSIGN_OR_RETURN(FileUse use, EnterGate(file, deadline));
  if (!session_->LeasesValid()) return FileUse();
  CAIRN_ASSIGN_OR_RETURN(const bool attached, Attach(file, {.kind = LeaseKind::kWrite}, &use));
  return attached ? std::move(use) : FileUse();
}

// Where a write follows, the lease for it is taken now: what the kernel asks for before it is answered from that.
bool LeaseGate::TakenForWriting(const Caller& caller, InodeId inode, bool before_write) {
  const FilePtr file = files_->Find(inode);
  if (!file) return false;
  LeaseNeed need{.kind = LeaseKind::kRead, .ask = LeaseKind::kWrite};
  {
    MutexLock lock(file->mu);
    const bool writes = clock_->NowNanos() - file->last_write_ns < kStillWritingNanos;
    if (file->handles == 0 || !(before_write ? writes : file->reads_before_writes)) return false;
    need.offset = file->last_write;
  }
  return Enter(file, need, caller).ok();
}

void LeaseGate::NoteWrite(OpenFile& file, uint64_t offset, uint64_t length) {
  MutexLock lock(file.mu);
  if (length != 0) {
    file.uncommitted.OnWritten(offset + length);
    file.failures.seen = false;
  }
  file.taken_by_read = false;
  file.last_write = offset;
  file.last_write_ns = clock_->NowNanos();
}

void LeaseGate::NoteReadGrant(InodeId inode) {
  files_->Visit(inode, [this](OpenFile& file) {
    MutexLock lock(file.mu);
    file.read_granted_ns = clock_->NowNanos();
    if (file.lease.held().kind == LeaseKind::kNone) file.granted = steady_clock::now();
  });
}

}  // namespace cairn::client
