// Appends records to the log and applies them to the index. Every change of a replica ends here.
//
//   const WriteGuard lock(writer);
//   present = writer.Load(chunk);
//   record = writer.NewRecord(type, chunk, present);    then the caller fills it in
//   writer.Commit(&record, payload);
//
// Thread-safety: any thread, holding the locks that a method names.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <span>
#include <utility>

#include "chunkserver/store/checkpoint_requests.h"
#include "chunkserver/store/store_files.h"
#include "chunkserver/store/store_locks.h"
#include "chunkserver/store/write_lock.h"

namespace cairn::chunkserver {

// The present replica as the rules see it: the epoch floor is part of its promise, a quarantined one is
// absent.
struct PresentReplica {
  std::optional<ChunkEntry> entry;
  bool visible = false;
  replication::ReplicaState state;
};

class RecordWriter {
 public:
  // `hung` tells whether the disk has stopped answering.
  RecordWriter(StoreFiles& files, std::function<bool()> hung)
      : options_(files.directory.options()),
        env_(files.directory.env()),
        directory_(files.directory),
        space_(files.space),
        log_(files.log.get()),
        index_(files.index.get()),
        hung_(std::move(hung)) {}

  bool hung() const { return hung_(); }

  Result<PresentReplica> Load(ChunkId chunk) CAIRN_REQUIRES(write_lock);
  // A record of `chunk` that changes nothing yet.
  Result<Record> NewRecord(RecordType type, ChunkId chunk, const PresentReplica& present)
      CAIRN_REQUIRES(write_lock);
  // A replica in quarantine stays there, and takes only the promises of `next`.
  void SetNextState(const PresentReplica& present, const replication::ReplicaState& next,
                    Record* record) const;
  Status Commit(Record* record, std::span<const std::span<const std::byte>> payload,
                SegmentLog::Layout layout = SegmentLog::Layout::kFastest) CAIRN_REQUIRES(write_lock);
  // States of chunks that are here, with one append.
  Status CommitStates(std::span<Record> records) CAIRN_REQUIRES(write_lock);
  // Erases the replica if it is in quarantine.
  Status MakeAbsent(ChunkId chunk, PresentReplica* present) CAIRN_REQUIRES(write_lock);
  Status MarkDamagedLocked(ChunkId chunk, const PresentReplica& present, Damage damage)
      CAIRN_REQUIRES(write_lock);
  uint64_t appended_bytes() const CAIRN_REQUIRES(write_lock) { return appended_bytes_; }

  bool CheckpointDue() const CAIRN_REQUIRES(write_lock);
  // The index holds so much in memory that writes must wait for a checkpoint.
  bool checkpoint_overdue() const { return checkpoint_overdue_; }
  // The bytes that must be free for a checkpoint.
  uint64_t CheckpointNeeds() const CAIRN_REQUIRES(write_lock);
  void WantCheckpoint() { checkpoint_requests_.Add(); }
  CheckpointRequests& checkpoint_requests() { return checkpoint_requests_; }
  // Syncs the log, and begins a checkpoint at its end.
  Status FreezeIndex() CAIRN_REQUIRES(checkpoint_lock) CAIRN_REQUIRES(write_lock);

 private:
  friend class WriteGuard;

  Status CountRecord(Record* record) CAIRN_REQUIRES(write_lock);
  void CountAppended(uint64_t bytes) CAIRN_REQUIRES(write_lock);

  const StoreOptions& options_;
  StoreEnv* const env_;
  StoreDirectory& directory_;
  DiskSpace& space_;
  SegmentLog* const log_;
  Index* const index_;
  const std::function<bool()> hung_;

  mutable WriteLock mu_;
  uint64_t appended_bytes_ CAIRN_GUARDED_BY(write_lock) = 0;  // since the store was opened
  uint64_t log_bytes_since_checkpoint_ CAIRN_GUARDED_BY(write_lock) = 0;
  std::atomic<bool> checkpoint_overdue_{false};
  CheckpointRequests checkpoint_requests_;
};

// Holds the write lock.
class CAIRN_THREAD_ANNOTATION(scoped_lockable) WriteGuard {
 public:
  enum UnlessHung : uint8_t { kUnlessHung };

  explicit WriteGuard(const RecordWriter& writer) CAIRN_THREAD_ANNOTATION(acquire_capability(write_lock))
      : writer_(writer), lock_(writer.mu_) {}
  // Gives up when the lock's holder is stuck on a hung disk. The caller must check status().
  WriteGuard(const RecordWriter& writer, UnlessHung) CAIRN_THREAD_ANNOTATION(acquire_capability(write_lock));
  ~WriteGuard() CAIRN_THREAD_ANNOTATION(release_capability()) {}

  // kUnavailable if it gave up.
  Status status() const;
  void lock() CAIRN_THREAD_ANNOTATION(acquire_capability()) { lock_.lock(); }
  void unlock() CAIRN_THREAD_ANNOTATION(release_capability()) { lock_.unlock(); }

 private:
  const RecordWriter& writer_;
  std::unique_lock<WriteLock> lock_;
};

}  // namespace cairn::chunkserver
