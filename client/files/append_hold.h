// Keeps the write lease from the first write of an appending call to its last, so that no other mount's
// bytes land in between.
//
// While a recall waits for a call, later appends wait for the recall, so each mount gets its turn. All other
// operations go on: the call may need a page that a reader has locked, or fault on a mapping of this file.
// A call that stalls loses the lease. If the end has moved when it resumes, its remainder is refused.
//
// The wait is bounded because a page fault can block a call, even on a file that waits for this recall;
// signals stop a process only between calls. A read whose own lease request is queued behind the recall stops
// waiting for it, and uses the recalled lease.
//
// Thread-safety: any thread; an AppendPiece belongs to the thread that writes.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "client/files/open_file.h"
#include "client/write_origin.h"

namespace cairn::client {

// One write of an appending call. The methods are called in this order.
class AppendPiece {
 public:
  // `origin` may be null.
  AppendPiece(OpenFile& file, WriteOrigin* origin);
  ~AppendPiece();
  AppendPiece(const AppendPiece&) = delete;
  AppendPiece& operator=(const AppendPiece&) = delete;

  // Outside the gate. Fails with kInterrupted.
  Status AwaitRecalls();
  // Whether an earlier write of the same call keeps recalls waiting.
  bool HoldsLease();
  // Inside the gate. Fails if writing at `offset` would tear the call.
  Status CheckContinues(uint64_t offset);
  const std::shared_ptr<AppendCall>& call() const { return call_; }
  void NoteWritten(uint64_t end);

 private:
  OpenFile& file_;
  WriteOrigin* const origin_;
  const std::shared_ptr<AppendCall> call_;
};

// CloseGate for the recall of `lease`, between two appending calls. `waiting` is called at least once a
// second.
void CloseGateBetweenAppends(OpenFile& file, uint64_t lease, const std::function<void()>& waiting);

// Whether a recall is waiting for a call now. Never blocks, and may therefore miss it; ask repeatedly.
bool RecallAwaitsAppend(OpenFile& file);

Status AppendWasCutShort();

}  // namespace cairn::client
