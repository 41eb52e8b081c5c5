// The changes that a mount has answered by itself, in order, until the cluster has them
// (docs/design/write-behind.md). Callers add changes and ask the overlay under `mu`; the ChangeSender takes
// batches from the front, and retires or discards them.
//
// Thread-safety: any thread. Nobody blocks while holding `mu`, so the session's reader may take it.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "client/behind/overlay.h"
#include "client/client.h"
#include "common/clock.h"
#include "common/lru.h"
#include "common/mutex.h"

namespace cairn::client {

class ChangeQueue {
 public:
  static constexpr size_t kMostChanges = 4096;
  static constexpr size_t kMostBytes = size_t{64} << 20;
  static constexpr size_t kMostFileBytes = size_t{1} << 20;  // a longer file waits for its create

  ChangeQueue(const Clock* clock, int64_t timeout_ms) : clock_(clock), timeout_ms_(timeout_ms) {}

  Mutex mu;

  // For callers.
  Overlay& overlay() CAIRN_REQUIRES(mu) { return overlay_; }
  // False while the queue is being given up; its overlay may then show what will never be.
  bool sound() const CAIRN_REQUIRES(mu) { return failure_.ok(); }
  uint64_t newest() const CAIRN_REQUIRES(mu) { return next_ - 1; }
  uint64_t discarded() const CAIRN_REQUIRES(mu) { return discarded_; }
  bool Full() const CAIRN_REQUIRES(mu) {
    return !changes_.empty() && (changes_.size() >= kMostChanges || !HasRoomFor(kMostFileBytes));
  }
  bool HasRoomFor(size_t bytes) const CAIRN_REQUIRES(mu) { return bytes_ + bytes <= kMostBytes; }
  QueuedChange& Add(const Caller& caller) CAIRN_REQUIRES(mu);
  // Null once the sender has taken it.
  QueuedChange* Untaken(uint64_t number) CAIRN_REQUIRES(mu);
  void CountBytes(int64_t change) CAIRN_REQUIRES(mu) { bytes_ += change; }
  void AddFile(const std::shared_ptr<QueuedFile>& file) CAIRN_REQUIRES(mu) { files_[file->handle] = file; }
  // Null for an ordinary handle.
  std::shared_ptr<QueuedFile> FileOf(Handle handle) CAIRN_REQUIRES(mu);
  void ForgetFile(Handle handle) CAIRN_REQUIRES(mu) { files_.erase(handle); }

  // These have the sender hurry. They fail after the timeout without progress, or when interrupted.
  Status AwaitUntil(uint64_t hurry_through, const std::function<bool()>& over) CAIRN_REQUIRES(mu);
  // Until the changes through `number` are done or discarded.
  Status Await(uint64_t number) CAIRN_REQUIRES(mu);
  Status AwaitRoom() CAIRN_REQUIRES(mu) { return Await(retired_ + 1); }
  Status Drain() CAIRN_EXCLUDES(mu);
  // An error, once, if a change that concerned the inode was discarded. Zero stands for any inode.
  Status TakeLoss(InodeId inode) CAIRN_EXCLUDES(mu);
  // What is made in a directory soon after it lost changes may stand for them. True if `made` has become
  // subject to TakeLoss for that reason.
  bool InheritLoss(InodeId directory, InodeId made) CAIRN_EXCLUDES(mu);
  // For recalls: one short wait. The result grows while the queue advances.
  uint64_t Hurry(uint64_t through) CAIRN_REQUIRES(mu);
  int64_t advanced_ns() const CAIRN_REQUIRES(mu) { return advanced_ns_; }
  // Whatever is not done yet will be discarded.
  void Fail(const Status& why) CAIRN_REQUIRES(mu);

  // For the sender. The batch is empty after a while without changes, and after Fail.
  std::vector<QueuedChange*> TakeBatch() CAIRN_EXCLUDES(mu);
  Status failure() CAIRN_EXCLUDES(mu);
  // Takes no lock: the session asks it under its own, which comes after `mu`.
  bool failed() const { return failed_; }
  void Retire(size_t count) CAIRN_EXCLUDES(mu);
  void NoteProgress() CAIRN_REQUIRES(mu);
  // After Fail, in two steps, so that no caller goes on before the kernel has forgotten the overlay.
  struct Discarded {
    std::deque<QueuedChange> changes;
    std::unordered_map<InodeId, Overlay::Node> nodes;
  };
  Discarded BeginDiscard() CAIRN_EXCLUDES(mu);
  void EndDiscard(const Discarded& discarded, std::vector<std::string> descriptions) CAIRN_EXCLUDES(mu);

  void AddStats(ClientStats* stats) CAIRN_EXCLUDES(mu);

 private:
  // How many changes from the front may go together now.
  size_t Sendable(int64_t now_ns) CAIRN_REQUIRES(mu);
  void SetFailure(const Status& why) CAIRN_REQUIRES(mu);

  const Clock* const clock_;
  const int64_t timeout_ms_;

  CondVar work_;
  CondVar progressed_;
  Overlay overlay_ CAIRN_GUARDED_BY(mu);
  std::deque<QueuedChange> changes_ CAIRN_GUARDED_BY(mu);  // numbered without gaps
  std::unordered_map<Handle, std::shared_ptr<QueuedFile>> files_ CAIRN_GUARDED_BY(mu);
  size_t bytes_ CAIRN_GUARDED_BY(mu) = 0;
  uint64_t next_ CAIRN_GUARDED_BY(mu) = 1;
  uint64_t taken_ CAIRN_GUARDED_BY(mu) = 0;
  uint64_t retired_ CAIRN_GUARDED_BY(mu) = 0;
  uint64_t hurry_through_ CAIRN_GUARDED_BY(mu) = 0;
  uint64_t progress_ CAIRN_GUARDED_BY(mu) = 0;
  int64_t advanced_ns_ CAIRN_GUARDED_BY(mu) = 0;
  Status failure_ CAIRN_GUARDED_BY(mu);
  std::atomic<bool> failed_ = false;
  Status last_failure_ CAIRN_GUARDED_BY(mu);
  int64_t discarded_ns_ CAIRN_GUARDED_BY(mu) = 0;
  uint64_t discarded_ CAIRN_GUARDED_BY(mu) = 0;
  std::vector<std::string> last_discarded_ CAIRN_GUARDED_BY(mu);
  Lru<InodeId> lost_ CAIRN_GUARDED_BY(mu);
};

}  // namespace cairn::client
