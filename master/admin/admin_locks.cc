#include "master/admin/admin_locks.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/log.h"
#include "master/log/event_log.h"
#include "master/runtime/conversions.h"
#include "master/runtime/operation.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/file_locks.h"
#include "master/sessions/session_registry.h"

namespace cairn::master {
namespace {

constexpr int64_t kAdminWaitNanos = 2 * kNanosPerSecond;

// Waits until no client decides about the files meant, at most kAdminWaitNanos.
class AdminLocksOp final : public Operation {
 public:
  AdminLocksOp(const LockAdmin::Deps& deps, InodeId inode,
               std::function<void(std::vector<std::string> notes)> then)
      : deps_(deps), inode_(inode), then_(std::move(then)) {}

  Progress Step() override {
    if (deps_.sessions.InGrace(deps_.time.now())) {
      deps_.scheduler.WaitForGrace(id);
      return Progress::kWaiting;
    }
    FileLocks& locks = deps_.file_locks;
    std::vector<InodeId> inodes = {inode_};
    if (!inode_) inodes = locks.Delegated();
    std::vector<std::string> notes;
    for (InodeId inode : inodes) {
      if (locks.Settled(inode, SessionId{}, id)) continue;
      notes.push_back("inode " + ToString(inode) + ": session " + ToString(locks.DecidedBy(inode)) +
                      " decides its locks and does not answer; what is shown of it may be old");
    }
    if (!notes.empty() && deadline_ns_ == 0) {
      deadline_ns_ = deps_.time.now() + kAdminWaitNanos;
      deps_.scheduler.WakeAt(deadline_ns_, id);
    }
    if (!notes.empty() && deps_.time.now() < deadline_ns_) return Progress::kWaiting;
    then_(std::move(notes));
    return Progress::kFinished;
  }

 private:
  const LockAdmin::Deps& deps_;
  const InodeId inode_;
  const std::function<void(std::vector<std::string>)> then_;
  int64_t deadline_ns_ = 0;
};

}  // namespace

void LockAdmin::ListLocks(const proto::LocksRequest& request,
                          std::function<void(proto::LocksResponse)> done) {
  const InodeId inode(request.inode());
  deps_.scheduler.StartOperation(std::make_unique<AdminLocksOp>(
      deps_, inode, [this, inode, done = std::move(done)](std::vector<std::string> notes) {
        proto::LocksResponse response;
        deps_.file_locks.Fill(inode, &response);
        for (std::string& note : notes) response.add_notes(std::move(note));
        done(std::move(response));
      }));
}

void LockAdmin::BreakLocks(const proto::BreakLocksRequest& request,
                           std::function<void(proto::BreakLocksResponse)> done) {
  if (request.inode() == 0) {
    proto::BreakLocksResponse response;
    *response.mutable_status() =
        ToProto(Status(StatusCode::kInvalidArgument, "locks are broken file by file; name one"));
    return done(std::move(response));
  }
  deps_.scheduler.StartOperation(std::make_unique<AdminLocksOp>(
      deps_, InodeId(request.inode()),
      [this, request, done = std::move(done)](std::vector<std::string> notes) {
        proto::BreakLocksResponse response;
        if (!notes.empty()) {
          *response.mutable_status() = ToProto(Status(StatusCode::kUnavailable, notes.front()));
          return done(std::move(response));
        }
        for (const locks::Lock& lock : deps_.file_locks.Break(
                 InodeId(request.inode()), SessionId(request.session()), request.owner())) {
          *response.add_broken() = deps_.file_locks.StatusOf(lock, false);
          CAIRN_LOG(Warning, "{} broke a {} lock of inode {}, held {}", request.operator_(), KindOf(lock),
                    lock.inode.value(), Describe(lock));
        }
        if (response.broken_size() > 0) {
          deps_.events.Add(
              Severity::kWarning, "lock.broken",
              "locks broken on " + response.broken(0).path() + ": " + std::to_string(response.broken_size()),
              {.inode = InodeId(request.inode()), .by = request.operator_()});
        }
        done(std::move(response));
      }));
}

}  // namespace cairn::master
