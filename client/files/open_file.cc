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
constexpr auto kReturnWait = std::chrono::seconds(3);

// False: the caller was interrupted.
bool WaitForChange(OpenFile& file) CAIRN_REQUIRES(file.mu) {
  AboutToWait(Awaited::kLease);
  file.changed.WaitFor(file.mu, kPoll);
  return !ThreadInterrupted();
}

Status InterruptedAtGate() { return {StatusCode::kInterrupted, "interrupted while a lease is given back"}; }

}  // namespace

Result<FileUse> EnterGate(const FilePtr& file, Deadline deadline) {
  MutexLock lock(file->mu);
  if (file->lease.TryEnter()) return FileUse(file.get(), file->lease.held());
  const auto began = steady_clock::now();
  for (WaitLimit limit(deadline, began);;) {
    const bool interrupted = !WaitForChange(*file);
    if (file->lease.TryEnter()) return FileUse(file.get(), file->lease.held());
    if (interrupted) return InterruptedAtGate();
    limit.NoteProgress(file->flush_advanced);
    if (!limit.Expired()) continue;
    ChargeFailedWait(std::chrono::ceil<milliseconds>(deadline - began).count());
    return Status(StatusCode::kTimeout,
                  "inode " + ToString(file->inode) + ": its lease is still being given back");
  }
}

Result<FileUse> EnterIfWriting(const FilePtr& file, Deadline deadline) {
  CAIRN_ASSIGN_OR_RETURN(FileUse use, EnterGate(file, deadline));
  return use.lease().kind == LeaseKind::kWrite ? std::move(use) : FileUse();
}

Status AwaitAttachable(OpenFile& file, ByteRange locked) {
  if (file.lease.may_attach()) return Status::Ok();
  file.awaited.push_back(locked);
  while (!file.lease.may_attach() && WaitForChange(file)) {
  }
  file.awaited.erase(std::ranges::find(file.awaited, locked));
  return file.lease.may_attach() ? Status::Ok() : InterruptedAtGate();
}

bool CloseGate(OpenFile& file, Patience patience, const std::function<void()>& waiting) {
  MutexLock lock(file.mu);
  const auto wait = [&]() CAIRN_REQUIRES(file.mu) {
    if (patience == Patience::kNone) return false;
    if (!WaitForChange(file) && patience == Patience::kUntilInterrupted) return false;
    if (!waiting) return true;
    file.mu.unlock();
    waiting();
    file.mu.lock();
    return true;
  };
  while (!file.lease.TryDrain()) {
    if (!wait()) return false;
  }
  while (!file.lease.TryClose()) {
    if (wait()) continue;
    file.lease.Reopen();
    file.changed.NotifyAll();
    return false;
  }
  return true;
}

void OpenGate(OpenFile& file) {
  MutexLock lock(file.mu);
  file.lease.Reopen();
  file.changed.NotifyAll();
}

void AttachLease(OpenFile& file, const NodeView& view, LeaseCache& cache) {
  const HeldLease& granted = view.lease;
  const bool continuous = file.lease.held().tenure == granted.tenure;
  if (const auto outdated = file.lease.OutdatedBy(granted)) EndLease(file, *outdated);
  if (const uint64_t bytes = view.attr.chunk_bytes;
      !continuous && bytes != 0 && file.chunk_bytes.exchange(bytes) != bytes)
    file.data->SetChunkBytes(bytes);
  std::vector<ChunkPlace> known = cache.Layout(file.inode, granted.number);
  if (granted.kind == LeaseKind::kWrite) {
    file.data->AttachWrite(Epoch(granted.number), view.attr.size, std::move(known));
    if (file.uncommitted.returned()) file.uncommitted = {};  // the master had them before this grant
  } else {
    file.data->AttachRead(view.attr.size, std::move(known));
  }
  file.lease.Attach(granted);
  file.access_noted_until_ns.store(0, std::memory_order_relaxed);
}

bool AttachUnusedLease(OpenFile& file, const HeldLease& granted, LeaseCache& cache) {
  if (granted.kind != LeaseKind::kWrite || granted == file.lease.held()) return true;
  const auto view = cache.Peek(file.inode);
  if (!view || view->lease != granted) return false;
  AttachLease(file, *view, cache);
  return true;
}

void EndLease(OpenFile& file, FileLease::Reason reason) {
  using Reason = FileLease::Reason;
  if (reason == Reason::kRemoved) {
    file.data->Discard();
    file.uncommitted = {};
  }
  if (reason == Reason::kLost && !file.uncommitted.returned()) LoseUncommitted(file, 0);
  if (reason != Reason::kRenewed) file.held.reset();
  if (reason == Reason::kRecalled) file.synced_tenure = 0;  // the master has yet to sync the answer
  ++file.shared.lease_ends;
  if (file.lease.held().kind != LeaseKind::kNone) file.data->Detach();
  CountFailures(file);
  file.lease.End(reason);
  file.changed.NotifyAll();
}

void AwaitReturned(OpenFile& file) {
  MutexLock lock(file.mu);
  if (!file.lease.returning()) return;
  AboutToWait();
  const Deadline deadline = steady_clock::now() + kReturnWait;
  while (file.lease.returning() && file.changed.WaitFor(file.mu, deadline - steady_clock::now())) {
  }
}

void AddLoss(OpenFile& file, Status status, Lost what, int64_t at_ns) {
  FileFailures& failures = file.failures;
  failures.latest = status;
  failures.loss_number = ++failures.number;
  failures.loss = {std::max(at_ns != 0 ? at_ns : file.shared.clock->NowNanos(), failures.loss.at_ns + 1),
                   std::move(status)};
  // As on Linux, an error that was seen is not repeated to later opens.
  const bool told = failures.sure_handles > 0 || (what == Lost::kBytes && failures.seen);
  if (!told) file.shared.untold.Add(file.inode, what);
}

void CountFailures(OpenFile& file) {
  const WriteError error = file.data->LastWriteError();
  const WriteError before = std::exchange(file.failures.of_data, error);
  if (error.losses != before.losses) return AddLoss(file, error.status, Lost::kBytes, error.lost_ns);
  if (error.number == before.number) return;
  ++file.failures.number;
  file.failures.latest = error.status;
}

void LoseUncommitted(OpenFile& file, uint64_t answered_renewal) {
  if (!std::exchange(file.uncommitted, {}).AtRisk(answered_renewal)) return;
  Status lost(StatusCode::kIoError,
              "inode " + ToString(file.inode) +
                  ": its write lease was lost before the master confirmed a change of its "
                  "size, mode or times; set them again");
  CAIRN_LOG(Error, "{}", lost.message());
  AddLoss(file, std::move(lost), Lost::kMetadata);
}

void NoteResized(OpenFile& file, uint64_t before, uint64_t after) {
  MutexLock lock(file.mu);
  file.uncommitted.OnResized(before, after);
  file.appends.least_kernel_size = std::min(file.appends.least_kernel_size, after);
}

}  // namespace cairn::client
