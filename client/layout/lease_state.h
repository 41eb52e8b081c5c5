// The lease under which a file's data is used. Code that releases the file lock remembers attachment() and
// compares it afterwards: if it changed, all chunks and layouts that it saw are gone.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>

#include "client/io/monitor.h"

namespace cairn::client {

inline Status LeaseGivenBack() { return {StatusCode::kLeaseLost, "the lease was given back meanwhile"}; }

class LeaseState {
 public:
  explicit LeaseState(FileMonitor& monitor) : monitor_(monitor) {}

  // Precondition of both: detached.
  void AttachRead() CAIRN_REQUIRES(FileRole::kLock) { mode_ = Mode::kRead; }
  void AttachWrite(Epoch epoch) CAIRN_REQUIRES(FileRole::kLock);
  void Detach() CAIRN_REQUIRES(FileRole::kLock);
  // The master or a quorum of replicas said that this client may not write any more. Everything waits for the
  // owner to Detach.
  void Lose(const Status& why) CAIRN_REQUIRES(FileRole::kLock);
  // kLeaseLost without a lease that allows it, kCancelled after shutdown.
  Status CheckReadable() const CAIRN_REQUIRES(FileRole::kLock);
  Status CheckWritable() const CAIRN_REQUIRES(FileRole::kLock);
  // Waits between two tries of a read, whatever else completes meanwhile: the reply to a report of a bad
  // replica must not start the next try. Ends early with the lease. True: the caller was interrupted.
  bool PauseUntil(int64_t until) const CAIRN_REQUIRES(FileRole::kLock);
  bool detached() const CAIRN_REQUIRES(FileRole::kLock) { return mode_ == Mode::kDetached; }
  bool reading() const CAIRN_REQUIRES(FileRole::kLock) { return mode_ == Mode::kRead; }
  bool writing() const CAIRN_REQUIRES(FileRole::kLock) { return mode_ == Mode::kWrite; }
  // Zero without a write lease.
  Epoch epoch() const CAIRN_REQUIRES(FileRole::kLock) { return epoch_; }
  uint64_t attachment() const CAIRN_REQUIRES(FileRole::kLock) { return attachment_; }
  // Not ok: the lease is gone, although the owner has not detached yet.
  const Status& lost() const CAIRN_REQUIRES(FileRole::kLock) { return lost_; }
  // The lease is being given back and takes no more writes.
  bool closing() const CAIRN_REQUIRES(FileRole::kLock) { return closing_; }
  void set_closing(bool closing) CAIRN_REQUIRES(FileRole::kLock) { closing_ = closing; }

 private:
  enum class Mode : uint8_t { kDetached, kRead, kWrite };

  FileMonitor& monitor_;

  Mode mode_ CAIRN_GUARDED_BY(FileRole::kLock) = Mode::kDetached;
  bool closing_ CAIRN_GUARDED_BY(FileRole::kLock) = false;
  Epoch epoch_ CAIRN_GUARDED_BY(FileRole::kLock);
  Status lost_ CAIRN_GUARDED_BY(FileRole::kLock);
  uint64_t attachment_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
};

}  // namespace cairn::client
