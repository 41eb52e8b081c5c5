// Passes a client's session, leases, handles and locks to another client (docs/design/mount-restart.md). To
// the master that is a broken stream, which the same session resumes.
//
//   WriteBackMappedPages -> stop all calls -> WithdrawLockWaits -> Settle -> Freeze -> end the process, or
//   Thaw
//
// Thread-safety: one thread.
#pragma once

#include "client/client.h"

namespace cairn::client {

class Handover {
 public:
  virtual ~Handover() = default;

  // Those that lock calls have left in the kernel. The next ones leave none, for ten seconds.
  virtual void WriteBackMappedPages() = 0;
  // Lock requests that wait end with kInterrupted, unless they are granted first.
  virtual void WithdrawLockWaits() = 0;
  // Writes back and seals everything. kWouldBlock: an appending call has more pieces to come, or mapped pages
  // were left. An InterruptScope ends the wait, and loses nothing.
  virtual Status Settle() = 0;
  // False: something is still under way, and the client goes on.
  virtual bool Freeze(proto::ClientHandover* record) = 0;
  virtual void Thaw() = 0;
};

}  // namespace cairn::client
