#include "client/files/open_file.h"

#include "client/interrupt.h"
#include "client/session/wait_limit.h"
#include "common/log.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr auto kPoll = milliseconds(50);
// For the answer to a recall, which waits for the kernel with a bound of its own (KernelInvalidator).
constexpr auto kReturnWait = std::chrono::seconds(3);  // the kernel may have to drop pages first

Status WaitGate(OpenFile& file, Deadline deadline) CAIRN_REQUIRES(file.mu) {
  if (!file.transition) return Status::Ok();
  const auto began = steady_clock::now();
  WaitLimit limit(deadline, began);
  while (file.transition) {
    AboutToWait(Awaited::kLease);
    file.changed.WaitFor(file.mu, kPoll);
    if (!file.transition) break;
    if (ThreadInterrupted())
      return Status(StatusCode::kInterrupted, "interrupted while a lease is given back");
    limit.NoteProgress(file.flush_advanced);
    if (limit.Expired()) {
      ChargeFailedWait(std::chrono::ceil<milliseconds>(deadline - began).count());
      return Status(StatusCode::kTimeout,
                    "inode " + ToString(file.inode) + ": its lease is still being given back");
    }
  }
  return Status::Ok();
}

void WaitOrReport(OpenFile& file, const std::function<void()>& waiting) CAIRN_REQUIRES(file.mu) {
  AboutToWait();
  if (file.changed.WaitFor(file.mu, std::chrono::seconds(1))) return;
  file.mu.unlock();
  waiting();
  file.mu.lock();
}

}  // namespace

Result<FileUse> EnterGate(const FilePtr& file, Deadline deadline) {
  {
    MutexLock lock(file->mu);
    CAIRN_RETURN_IF_ERROR(WaitGate(*file, deadline));
    ++file->users;
    ++file->entered;
  }
  return FileUse(file);
}

Result<FileUse> EnterIfWriting(const FilePtr& file, Deadline deadline) {
  CAIRN_ASSIGN_OR_RETURN(FileUse use, EnterGate(file, deadline));
  {
    MutexLock lock(file->attach_mu);
    if (file->attached.kind == LeaseKind::kWrite) return use;
  }
  return FileUse();
}

bool BeginTransition(OpenFile& file, bool only_if_idle, const std::function<void()>& waiting) {
  MutexLock lock(file.mu);
  if (only_if_idle && (file.transition || file.users > 0)) return false;
  while (file.transition) WaitOrReport(file, waiting);
  file.transition = true;
  while (file.users > 0) WaitOrReport(file, waiting);
  return true;
}

bool BeginTransitionInterruptibly(OpenFile& file) {
  MutexLock lock(file.mu);
  if (!WaitGate(file, Deadline::max()).ok()) return false;
  file.transition = true;
  while (file.users > 0) {
    AboutToWait();
    file.changed.WaitFor(file.mu, kPoll);
    if (!ThreadInterrupted()) continue;
    file.transition = false;
    file.changed.NotifyAll();
    return false;
  }
  return true;
}

void EndTransition(OpenFile& file) {
  {
    MutexLock lock(file.attach_mu);
    file.taking_lease = false;
    file.lease_taken.NotifyAll();
  }
  MutexLock lock(file.mu);
  file.transition = false;
  file.changed.NotifyAll();
}

void AwaitReturned(OpenFile& file) {
  MutexLock lock(file.mu);
  if (file.returning) AboutToWait();
  WaitWhileReturning(file, kReturnWait);
}

void WaitWhileReturning(OpenFile& file, std::chrono::nanoseconds limit) {
  if (!file.returning) return;
  const Deadline deadline = steady_clock::now() + limit;
  while (file.returning) {
    if (!file.changed.WaitFor(file.mu, deadline - steady_clock::now())) return;
  }
}

bool LoseUncommitted(OpenFile& file, uint64_t answered_renewal) {
  if (!std::exchange(file.uncommitted, {}).AtRisk(answered_renewal)) return false;
  CAIRN_LOG(Error, "{}", AttributesLost(file.inode).message());
  ++file.attribute_losses;
  return true;
}

Status AttributesLost(InodeId inode) {
  return {StatusCode::kIoError, "inode " + ToString(inode) +
                                    ": its write lease was lost before the master confirmed a change of its "
                                    "size, mode or times; set them again"};
}

void NoteResized(OpenFile& file, uint64_t before, uint64_t after) {
  MutexLock lock(file.mu);
  file.uncommitted.OnResized(before, after);
  file.appends.least_kernel_size = std::min(file.appends.least_kernel_size, after);
}

void DropHeld(OpenFile& file) {
  MutexLock lock(file.mu);
  file.held.reset();
  file.uncommitted = {};
}

void LoseHeld(OpenFile& file) {
  MutexLock lock(file.mu);
  file.held.reset();
  if (!file.uncommitted.returned()) LoseUncommitted(file, 0);
}

}  // namespace cairn::client
