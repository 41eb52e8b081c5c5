// Chooses the segments to empty or punch, and remembers what earlier rounds learned about each. On a disk
// that is short of space it also chooses mostly live ones (compaction_policy.h).
//
// Thread-safety: under the checkpoint lock.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "chunkserver/store/record_writer.h"
#include "chunkserver/store/space_admission.h"
#include "chunkserver/store/store_files.h"
#include "chunkserver/store/syncs.h"

namespace cairn::chunkserver {

class ReclaimPlanner {
 public:
  struct Punch {
    uint32_t number;
    uint64_t live;  // bytes in it at that time
  };
  struct Victims {
    std::vector<uint32_t> empty;  // to be removed, after what is live was moved
    std::vector<Punch> punch;
    uint64_t move_bytes = UINT64_MAX;  // once a segment is emptied, the round moves no more than this
  };

  ReclaimPlanner(StoreFiles& files, RecordWriter& writer, SpaceAdmission& admission, ReplicaSyncs& syncs)
      : options_(files.directory.options()),
        env_(files.directory.env()),
        directory_(files.directory),
        space_(files.space),
        log_(files.log.get()),
        index_(files.index.get()),
        writer_(writer),
        admission_(admission),
        syncs_(syncs) {}

  // May close the active segment.
  Result<Victims> ChooseVictims() CAIRN_REQUIRES(checkpoint_lock) CAIRN_EXCLUDES(write_lock);
  // Space was short at the last choice.
  bool under_pressure() const CAIRN_REQUIRES(checkpoint_lock) { return under_pressure_; }
  uint64_t KeptBytesOf(uint32_t number) const CAIRN_REQUIRES(checkpoint_lock);
  bool IsDamaged(uint32_t number) const CAIRN_REQUIRES(checkpoint_lock);
  // Nothing in the segment has died since it was last punched.
  bool WasPunched(const Punch& punch) const CAIRN_REQUIRES(checkpoint_lock);

  void NotePunched(const Punch& punch) CAIRN_REQUIRES(checkpoint_lock);
  void NoteRemoved(uint32_t number) CAIRN_REQUIRES(checkpoint_lock);
  // Evacuation appended a record without data to the active segment.
  void NoteSaidAgain(uint64_t bytes) CAIRN_REQUIRES(checkpoint_lock) CAIRN_REQUIRES(write_lock);
  // The segment has unreadable record heads, so it is never removed.
  void NoteDamaged(uint32_t number) CAIRN_REQUIRES(checkpoint_lock) { damaged_segments_.insert(number); }
  // The segment could not be emptied. It is tried again when its live bytes change.
  void NoteStuck(uint32_t number, uint64_t live_bytes) CAIRN_REQUIRES(checkpoint_lock) {
    stuck_live_[number] = live_bytes;
  }
  // The file was truncated or removed from outside.
  void ForgetSize(uint32_t number) CAIRN_REQUIRES(checkpoint_lock);

 private:
  struct SaidAgain {
    uint64_t removed_before = 0;  // removed_segments_ when the first of it was said
    uint64_t bytes = 0;
  };

  Status AddVictimsUnderPressure(const FileSystemSpace& space, const std::vector<uint32_t>& movable,
                                 Victims* victims) CAIRN_REQUIRES(checkpoint_lock);
  // What removing the segment would free.
  Result<uint64_t> OccupiedBytes(uint32_t number) CAIRN_REQUIRES(checkpoint_lock);

  const StoreOptions& options_;
  StoreEnv* const env_;
  StoreDirectory& directory_;
  DiskSpace& space_;
  SegmentLog* const log_;
  Index* const index_;
  RecordWriter& writer_;
  SpaceAdmission& admission_;
  ReplicaSyncs& syncs_;

  bool under_pressure_ CAIRN_GUARDED_BY(checkpoint_lock) = false;
  uint64_t removed_segments_ CAIRN_GUARDED_BY(checkpoint_lock) = 0;
  std::set<uint32_t> damaged_segments_ CAIRN_GUARDED_BY(checkpoint_lock);
  // By segment.
  std::map<uint32_t, uint64_t> closed_bytes_ CAIRN_GUARDED_BY(checkpoint_lock);    // file sizes
  std::map<uint32_t, uint64_t> occupied_bytes_ CAIRN_GUARDED_BY(checkpoint_lock);  // cache of OccupiedBytes
  std::map<uint32_t, uint64_t> punched_live_ CAIRN_GUARDED_BY(checkpoint_lock);
  std::map<uint32_t, uint64_t> stuck_live_ CAIRN_GUARDED_BY(checkpoint_lock);
  std::map<uint32_t, SaidAgain> said_again_ CAIRN_GUARDED_BY(checkpoint_lock);
};

}  // namespace cairn::chunkserver
