// The free space of a store's file system, and the limits that follow from its size.
//
// Thread-safety: any thread, after Measure.
#pragma once

#include <atomic>
#include <cstdint>

#include "chunkserver/store/index.h"
#include "chunkserver/store/store_directory.h"

namespace cairn::chunkserver {

class DiskSpace {
 public:
  explicit DiskSpace(StoreDirectory& directory)
      : options_(directory.options()), env_(directory.env()), directory_(directory) {}

  // Sets the limits. On a full disk it gives up the spare space, so that the store can open.
  Status Measure();

  // Exact enough to decide whether something fits.
  Result<FileSystemSpace> CurrentSpace();
  // Returns the free bytes. Below `needed`, it first removes replaced index files (unless the write lock is
  // held), then gives up the spare space. `use` is for the log.
  Result<uint64_t> FreeFor(uint64_t needed, const char* use, Index* index);
  void TakeSpareSpace();  // if there is room for it
  void NoteAppended(uint64_t bytes) {
    if (btrfs_) unsettled_bytes_ += bytes;
  }

  uint64_t segment_bytes() const { return segment_bytes_; }
  uint64_t reserve_bytes() const { return reserve_bytes_; }
  uint64_t checkpoint_memory_bytes() const { return checkpoint_memory_bytes_; }
  uint64_t checkpoint_slack_bytes() const { return checkpoint_slack_bytes_; }
  uint64_t room_to_move_bytes() const { return room_to_move_bytes_; }
  bool btrfs() const { return btrfs_; }

 private:
  const StoreOptions& options_;
  StoreEnv* const env_;
  StoreDirectory& directory_;

  // Constant after Measure.
  uint64_t segment_bytes_ = 0;
  uint64_t reserve_bytes_ = 0;
  uint64_t checkpoint_memory_bytes_ = 0;  // so much of the index in memory asks for a checkpoint
  uint64_t checkpoint_slack_bytes_ = 0;   // free beside what a checkpoint writes
  uint64_t room_to_move_bytes_ = 0;       // that deletes leave free for Reclaim
  bool btrfs_ = false;                    // see file_system.h

  std::atomic<uint64_t> unsettled_bytes_{0};  // appended, and perhaps not yet taken off the free space
};

}  // namespace cairn::chunkserver
