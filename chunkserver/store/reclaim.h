// Runs the rounds that give space back: choose, evacuate, checkpoint, wait for readers, remove and punch.
//
// Thread-safety: any thread that holds no lock of the store.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <span>
#include <utility>
#include <vector>

#include "chunkserver/store/checkpointer.h"
#include "chunkserver/store/evacuation.h"
#include "chunkserver/store/lost_segments.h"
#include "chunkserver/store/quarantine.h"
#include "chunkserver/store/reads.h"
#include "chunkserver/store/reclaim_planner.h"
#include "chunkserver/store/record_writer.h"
#include "chunkserver/store/space_admission.h"
#include "chunkserver/store/store_files.h"
#include "chunkserver/store/syncs.h"

namespace cairn::chunkserver {

class ReclaimRounds {
 public:
  using Rest = ChunkStore::Rest;

  ReclaimRounds(StoreFiles& files, RecordWriter& writer, Checkpointer& checkpointer,
                SpaceAdmission& admission, StoreReader& reader, ReplicaSyncs& syncs,
                ReplicaQuarantine& quarantine, ReclaimPlanner& planner, LostSegments& losses,
                Evacuator& evacuator)
      : options_(files.directory.options()),
        directory_(files.directory),
        space_(files.space),
        log_(files.log.get()),
        index_(files.index.get()),
        writer_(writer),
        checkpointer_(checkpointer),
        admission_(admission),
        reader_(reader),
        syncs_(syncs),
        quarantine_(quarantine),
        planner_(planner),
        losses_(losses),
        evacuator_(evacuator) {}

  // As in ChunkStore.
  Result<uint64_t> Reclaim(const Rest& rest);
  void WarnBeforeGivingBack(std::function<void(std::span<const uint32_t>)> warn);

  // Repeats a write that failed with kNoSpace for as long as reclaiming makes progress.
  Status RetryWithRoom(const std::function<Status()>& write);
  // Space is short, and the last round made progress.
  bool reclaim_again() const { return reclaim_again_; }

 private:
  using Punch = ReclaimPlanner::Punch;
  using Victims = ReclaimPlanner::Victims;
  using Ranges = std::vector<std::pair<uint64_t, uint64_t>>;

  Result<uint64_t> ReclaimLocked(const Rest& rest) CAIRN_REQUIRES(checkpoint_lock);
  Result<uint64_t> ReclaimRound(ReclaimPace& pace) CAIRN_REQUIRES(checkpoint_lock);
  void MakeRoomForReclaim(const Victims& victims) CAIRN_REQUIRES(checkpoint_lock);
  // Returns the segments that can be removed after a checkpoint. *stopped: there was no room to empty the
  // others, which are punched instead.
  Result<std::vector<uint32_t>> EvacuateAll(Victims* victims, Status* stopped, ReclaimPace& pace)
      CAIRN_REQUIRES(checkpoint_lock);
  Result<uint64_t> RemoveEmptied(const std::vector<uint32_t>& emptied, ReclaimPace& pace)
      CAIRN_REQUIRES(checkpoint_lock);
  Result<std::vector<std::pair<uint64_t, uint64_t>>> DeadRanges(uint32_t number)
      CAIRN_REQUIRES(checkpoint_lock);
  Result<Ranges> WithoutSharedBlocks(uint32_t number, const Ranges& ranges) CAIRN_REQUIRES(checkpoint_lock);
  static Status CutToNothing(const SegmentFile& file, ReclaimPace& pace);
  Result<bool> IsEmpty(uint32_t number);

  const StoreOptions& options_;
  StoreDirectory& directory_;
  DiskSpace& space_;
  SegmentLog* const log_;
  Index* const index_;
  RecordWriter& writer_;
  Checkpointer& checkpointer_;
  SpaceAdmission& admission_;
  StoreReader& reader_;
  ReplicaSyncs& syncs_;
  ReplicaQuarantine& quarantine_;
  ReclaimPlanner& planner_;
  LostSegments& losses_;
  Evacuator& evacuator_;

  std::function<void(std::span<const uint32_t>)> warn_ CAIRN_GUARDED_BY(checkpoint_lock);
  std::atomic<bool> reclaim_again_{false};
  std::atomic<uint64_t> nothing_to_reclaim_at_{0};  // the end of the log when a writer last reclaimed in vain
};

}  // namespace cairn::chunkserver
