// LockOp, TestLockOp, CancelLockOp, ReturnLocksOp.
#include "master/requests/lock_op.h"

#include "common/log.h"
#include "common/peer_errors.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/file_locks.h"
#include "master/sessions/session_registry.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

using locks::LockOutcome;
using locks::LockType;

}  // namespace

Progress FileLockOp::Try() {
  if (request_.has_cancel_lock() && deps_.file_locks.Cancel(session, request_.cancel_lock().ticket())) return Reply({});
  // Everything waits here, also what only gives back: a session's requests about one file stay in order.
  const InodeId inode(std::max({request_.lock().lock().inode(), request_.test_lock().lock().inode(), request_.return_locks().inode()}));
  if (WaitsForGrace(inode)) return Progress::kWaiting;
  switch (request_.op_case()) {
    case proto::Request::kLock:
      return Lock();
    case proto::Request::kTestLock:
      return Test();
    case proto::Request::kCancelLock:
      return Fail(Status(StatusCode::kNotFound, "nothing waits under this ticket"));
    case proto::Request::kReturnLocks:
      deps_.file_locks.Return(session, request_.return_locks());
      return Reply({});
    default:
      return Fail(UnknownRequest());
  }
}

Progress FileLockOp::Lock() {
  const proto::LockOp& op = request_.lock();
  const Status valid = CheckLock(op.lock());
  if (!valid.ok()) return Fail(valid);
  const locks::Lock lock = FromProto(op.lock(), session);
  FileLocks& table = deps_.file_locks;
  if (!table.Settled(lock.inode, session, id)) return Progress::kWaiting;
  if (lock.type != LockType::kUnlock && !InodeExists(deps_.meta, lock.inode)) {
    return Fail(Status(StatusCode::kStaleHandle, "inode " + ToString(lock.inode) + " is gone"));
  }
  if (!table.Contest(lock, id)) return Progress::kWaiting;
  if (!op.wait() && !table.HoldersHaveAnswered(lock, id, &inquiry_)) return Progress::kWaiting;
  const LockOutcome outcome = table.Set(lock, op.wait(), op.ticket());
  proto::Reply reply;
  switch (outcome) {
    case LockOutcome::kGranted:
      // A delegation lets its holder take exclusive locks unasked.
      if (lock.type != LockType::kUnlock && Access().Check(lock.inode.value(), Need::kWriteData).ok()) {
        reply.mutable_lock()->set_delegated(table.Delegate(lock.inode, session));
      }
      return Reply(std::move(reply));
    case LockOutcome::kQueued:
      reply.mutable_lock()->set_queued(true);
      return Reply(std::move(reply));
    case LockOutcome::kConflict: {
      const auto holder = table.Conflict(lock);
      return Fail(Status(StatusCode::kWouldBlock, "the range is locked" + (holder ? " " + Describe(*holder) : std::string())));
    }
    case LockOutcome::kDeadlock:
      return Fail(Status(StatusCode::kDeadlock, "waiting for this lock would never end: its holders wait for the caller"));
    case LockOutcome::kTooMany:
      return Fail(Status(StatusCode::kNoLocks, "the client holds or waits for too many locks"));
  }
  return Progress::kFinished;
}

Progress FileLockOp::Test() {
  const proto::FileLock& asked = request_.test_lock().lock();
  const Status valid = CheckLock(asked);
  if (!valid.ok()) return Fail(valid);
  const locks::Lock lock = FromProto(asked, session);
  if (!deps_.file_locks.Settled(lock.inode, session, id)) return Progress::kWaiting;
  // A program that polls must not see a dead client's lock for the whole courtesy period.
  if (!deps_.file_locks.Contest(lock, id)) return Progress::kWaiting;
  if (!deps_.file_locks.HoldersHaveAnswered(lock, id, &inquiry_)) return Progress::kWaiting;
  proto::Reply reply;
  reply.mutable_lock();
  if (const auto holder = deps_.file_locks.Conflict(lock)) {
    *reply.mutable_lock()->mutable_holder() = ToProto(*holder);
    // A process number of another machine would name somebody else here.
    if (holder->owner.session != session) reply.mutable_lock()->mutable_holder()->set_pid(0);
  }
  return Reply(std::move(reply));
}

}  // namespace cairn::master
