// Decides whether a write, resync or delete fits on the disk, without asking the file system each time. The
// checks fail with kNoSpace.
//
// Deletes and recovery may use the reserve, and then the preallocated SPARE file. Repair of an existing
// replica may use an eighth of the reserve, or half if a client waits.
//
// Thread-safety: any thread, holding the locks that a method names.
#pragma once

#include <cstdint>

#include "chunkserver/store/record_writer.h"
#include "chunkserver/store/store_files.h"

namespace cairn::chunkserver {

class SpaceAdmission {
 public:
  SpaceAdmission(StoreFiles& files, RecordWriter& writer)
      : options_(files.directory.options()),
        env_(files.directory.env()),
        directory_(files.directory),
        space_(files.space),
        index_(files.index.get()),
        writer_(writer) {}

  // Writes leave the reserve untouched.
  Status CheckRoom(uint64_t bytes) CAIRN_REQUIRES(write_lock);
  Status CheckRoomToSync(const PresentReplica& present, uint64_t bytes) CAIRN_REQUIRES(write_lock);
  // Deletes may use the reserve, except for a checkpoint's needs and `leave_bytes`.
  Status CheckRoomToDelete(uint64_t leave_bytes) CAIRN_REQUIRES(write_lock);
  // On a full disk, removes replaced index files. That lists all of them.
  void MakeRoomToDelete() CAIRN_EXCLUDES(write_lock);

  // The latest write was refused.
  bool full() const CAIRN_REQUIRES(write_lock) { return room_full_; }
  // When a write last asked for room, by StoreEnv::SteadySeconds.
  uint64_t written_at_s() const CAIRN_REQUIRES(write_lock) { return written_at_s_; }
  // Dead space that a write would wait for; known only when space is short.
  uint64_t reclaimable_bytes() const CAIRN_REQUIRES(write_lock) { return reclaimable_bytes_; }
  void set_reclaimable_bytes(uint64_t bytes) CAIRN_REQUIRES(write_lock) { reclaimable_bytes_ = bytes; }

 private:
  const StoreOptions& options_;
  StoreEnv* const env_;
  StoreDirectory& directory_;
  DiskSpace& space_;
  Index* const index_;
  RecordWriter& writer_;

  uint64_t written_at_s_ CAIRN_GUARDED_BY(write_lock) = env_->SteadySeconds();
  uint64_t reclaimable_bytes_ CAIRN_GUARDED_BY(write_lock) = 0;
  bool room_full_ CAIRN_GUARDED_BY(write_lock) = false;
  // The file system is asked again when the writer's appended_bytes() would pass this.
  uint64_t granted_until_bytes_ CAIRN_GUARDED_BY(write_lock) = 0;
  int64_t room_checked_at_ns_ CAIRN_GUARDED_BY(write_lock) = 0;
  int deletes_left_ CAIRN_GUARDED_BY(write_lock) = 0;  // until the file system is asked again
  int64_t deletes_checked_at_ns_ CAIRN_GUARDED_BY(write_lock) = 0;
};

}  // namespace cairn::chunkserver
