// Writes the index to disk, after the segments that it refers to: on demand, and in a thread of its own when
// the RecordWriter asks.
//
// Thread-safety: any thread, holding the locks that a method names. Only the owner starts and stops it.
#pragma once

#include <cstdint>
#include <mutex>
#include <thread>

#include "chunkserver/store/record_writer.h"
#include "chunkserver/store/store_files.h"

namespace cairn::chunkserver {

class Checkpointer {
 public:
  Checkpointer(StoreFiles& files, RecordWriter& writer)
      : options_(files.directory.options()),
        directory_(files.directory),
        space_(files.space),
        log_(files.log.get()),
        index_(files.index.get()),
        writer_(writer) {}
  ~Checkpointer() { StopThread(); }

  void StartThread();
  void StopThread();
  bool running() const { return thread_.joinable(); }

  Status Checkpoint() CAIRN_EXCLUDES(checkpoint_lock) CAIRN_EXCLUDES(write_lock);
  Status CheckpointLocked() CAIRN_REQUIRES(checkpoint_lock) CAIRN_EXCLUDES(write_lock);
  // kNoSpace: `needed` bytes are not free, even after giving up the spare space.
  Status CheckRoomForCheckpoint(uint64_t needed) CAIRN_REQUIRES(checkpoint_lock);

 private:
  friend class CheckpointGuard;

  void RunCheckpoints();

  const StoreOptions& options_;
  StoreDirectory& directory_;
  DiskSpace& space_;
  SegmentLog* const log_;
  Index* const index_;
  RecordWriter& writer_;

  Mutex mu_;
  std::thread thread_;
};

// Holds the checkpoint lock.
class CAIRN_THREAD_ANNOTATION(scoped_lockable) CheckpointGuard {
 public:
  explicit CheckpointGuard(Checkpointer& owner) CAIRN_THREAD_ANNOTATION(acquire_capability(checkpoint_lock))
      : lock_(owner.mu_) {}
  // Does not wait. The caller must test the guard.
  CheckpointGuard(Checkpointer& owner, std::try_to_lock_t)
      CAIRN_THREAD_ANNOTATION(acquire_capability(checkpoint_lock))
      : lock_(owner.mu_, std::try_to_lock) {}
  ~CheckpointGuard() CAIRN_THREAD_ANNOTATION(release_capability()) {}

  explicit operator bool() const { return lock_.owns_lock(); }

 private:
  std::unique_lock<Mutex> lock_;
};

}  // namespace cairn::chunkserver
