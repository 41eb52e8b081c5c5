#include "client/files/append_hold.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "client/interrupt.h"
#include "common/backoff.h"
#include "common/log.h"

namespace cairn::client {
namespace {

// Limits for the time between a call's writes. The writes themselves have the usual timeouts.
constexpr auto kLongestAppendGap = std::chrono::seconds(3);
constexpr auto kAllAppendGaps = std::chrono::seconds(10);

std::shared_ptr<AppendCall> CallHolding(OpenFile& file, uint64_t lease) {
  const MutexLock lock(file.mu);
  const FileAppendState& state = file.appends;
  return state.call_lease != 0 && state.call_lease <= lease ? state.call : nullptr;
}

// False: the call has stalled, or the client is shutting down.
bool AwaitCallEnd(OpenFile& file, AppendCall& call, const std::function<void()>& waiting) {
  std::chrono::nanoseconds gap{};
  std::chrono::nanoseconds all_gaps{};
  constexpr Backoff<std::chrono::nanoseconds> kBackoff{std::chrono::microseconds(200),
                                                       std::chrono::milliseconds(10)};
  std::chrono::nanoseconds pause = kBackoff.first;
  uint64_t end = 0;
  // Pauses are added up instead of reading a clock, so time in which the mount did not run does not count.
  while (!call.AwaitEnd(pause)) {
    if (gap >= kLongestAppendGap || all_gaps >= kAllAppendGaps || ThreadInterrupted()) return false;
    waiting();
    const MutexLock lock(file.mu);
    if (std::exchange(end, file.appends.call_end) != file.appends.call_end) gap = {};
    if (file.appends.call_writes == 0 || file.lease.users() == 0) {
      gap += pause;
      all_gaps += pause;
    }
    pause = kBackoff.Next(pause);
  }
  return true;
}

}  // namespace

AppendPiece::AppendPiece(OpenFile& file, WriteOrigin* origin)
    : file_(file), origin_(origin), call_(origin == nullptr ? nullptr : origin->JoinCall()) {
  if (!call_) return;
  const MutexLock lock(file_.mu);
  ++file_.appends.call_writes;
}

AppendPiece::~AppendPiece() {
  if (!call_) return;
  const MutexLock lock(file_.mu);
  --file_.appends.call_writes;
}

Status AppendPiece::AwaitRecalls() {
  if (!call_) return Status::Ok();
  const MutexLock lock(file_.mu);
  while (file_.appends.waiting_recalls > 0 && file_.appends.call != call_) {
    AboutToWait(Awaited::kLease);
    file_.changed.WaitFor(file_.mu, std::chrono::milliseconds(50));
    if (ThreadInterrupted()) return {StatusCode::kInterrupted, "interrupted while a lease is given back"};
  }
  return Status::Ok();
}

bool AppendPiece::HoldsLease() { return call_ && CallHolding(file_, UINT64_MAX) == call_; }

Status AppendPiece::CheckContinues(uint64_t offset) {
  if (!call_) return Status::Ok();
  {
    const MutexLock lock(file_.mu);
    if (file_.appends.call != call_ || file_.appends.call_end == offset) return Status::Ok();
  }
  if (!origin_->CallIsCertain()) return Status::Ok();
  return AppendWasCutShort();
}

Status AppendWasCutShort() {
  return {StatusCode::kIoError,
          "an append was cut short: it stalled or lost its lease, and the end of the file "
          "moved meanwhile; the file holds the first part of the record"};
}

void AppendPiece::NoteWritten(uint64_t end) {
  const uint64_t lease = call_ ? Attached(file_).number : 0;
  const MutexLock lock(file_.mu);
  file_.appends.call = call_;
  file_.appends.call_end = end;
  file_.appends.call_lease = lease;
}

void CloseGateBetweenAppends(OpenFile& file, uint64_t lease, const std::function<void()>& waiting) {
  {
    const MutexLock lock(file.mu);
    ++file.appends.waiting_recalls;
  }
  while (true) {
    const std::shared_ptr<AppendCall> awaited = CallHolding(file, lease);
    if (awaited && !AwaitCallEnd(file, *awaited, waiting))
      CAIRN_LOG(Warning, "inode {}: giving back its lease during an append that has stalled",
                ToString(file.inode));
    CloseGate(file, Patience::kUnlimited, waiting);
    // A call that was already past AwaitRecalls may have written meanwhile. No further one can.
    const std::shared_ptr<AppendCall> latest = CallHolding(file, lease);
    if (!latest || latest == awaited) break;
    OpenGate(file);
  }
  const MutexLock lock(file.mu);
  if (file.appends.call_lease <= lease) file.appends.call_lease = 0;
  --file.appends.waiting_recalls;
  file.changed.NotifyAll();
}

bool RecallAwaitsAppend(OpenFile& file) {
  if (!file.mu.try_lock()) return false;
  const bool awaits =
      file.appends.waiting_recalls > 0 && file.appends.call_lease != 0 && !file.lease.ending();
  file.mu.unlock();
  return awaits;
}

}  // namespace cairn::client
