// The time between mounting with `-o bg` and the master's first answer.
//
// The file system is mounted at once, so that nothing is written to the directory below it. Requests wait as
// in any outage. Only statfs and the mount owner's stat of the root get placeholder answers, because mount,
// umount and df must not hang.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "common/mutex.h"
#include "common/status.h"

struct fuse_lowlevel_ops;

namespace cairn::fuse {

class FirstContact {
 public:
  bool made() const { return made_.load(); }
  void SetMade();
  void NoteFailure(const Status& failure);
  // For people: why there is no contact yet.
  std::string State() const;
  // Fails with kUnavailable after the timeout, if there is one, or with kInterrupted.
  Status Await(std::optional<int64_t> timeout_ms);

 private:
  std::atomic<bool> made_{false};
  mutable Mutex mu_;
  CondVar changed_;
  std::string failure_ CAIRN_GUARDED_BY(mu_);
};

// FileSystem::Operations for a file system that has no client yet.
const fuse_lowlevel_ops& OperationsAwaitingContact();

}  // namespace cairn::fuse
