// Keeps the list of segment files that must exist, and marks the replicas in missing or truncated ones.
//
// Thread-safety: any thread, holding the locks that a method names.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>

#include "chunkserver/store/checkpointer.h"
#include "chunkserver/store/reclaim_planner.h"
#include "chunkserver/store/record_writer.h"
#include "chunkserver/store/space_admission.h"
#include "chunkserver/store/store_files.h"
#include "chunkserver/store/syncs.h"

namespace cairn::chunkserver {

class LostSegments {
 public:
  LostSegments(StoreFiles& files, RecordWriter& writer, Checkpointer& checkpointer, SpaceAdmission& admission,
               ReplicaSyncs& syncs, ReclaimPlanner& planner)
      : options_(files.directory.options()),
        directory_(files.directory),
        space_(files.space),
        log_(files.log.get()),
        index_(files.index.get()),
        writer_(writer),
        checkpointer_(checkpointer),
        admission_(admission),
        syncs_(syncs),
        planner_(planner) {}

  Status CheckSegmentsAtStart();
  Result<std::set<ChunkId>> FindLostReplicas();  // as in ChunkStore

  // `leaving`: segments that are about to be removed.
  Status SaveSegmentList(std::span<const uint32_t> leaving) CAIRN_REQUIRES(checkpoint_lock);
  void NoteRemoved(uint32_t number) CAIRN_REQUIRES(checkpoint_lock) { truncated_to_.erase(number); }
  // The segment was found truncated, and its replicas have newer map records.
  bool TruncationIsRecorded(uint32_t number) const CAIRN_REQUIRES(checkpoint_lock) {
    return truncated_to_.contains(number) && unrecorded_losses_.empty();
  }

 private:
  Status SaveFindings() CAIRN_REQUIRES(checkpoint_lock);
  Status CheckSegment(uint32_t number) CAIRN_REQUIRES(checkpoint_lock);
  Status RecordLosses() CAIRN_REQUIRES(checkpoint_lock);
  Status RecordLossOf(ChunkId chunk) CAIRN_REQUIRES(checkpoint_lock);

  const StoreOptions& options_;
  StoreDirectory& directory_;
  DiskSpace& space_;
  SegmentLog* const log_;
  Index* const index_;
  RecordWriter& writer_;
  Checkpointer& checkpointer_;
  SpaceAdmission& admission_;
  ReplicaSyncs& syncs_;
  ReclaimPlanner& planner_;

  // Bytes left of segments whose replicas are not all marked yet.
  std::map<uint32_t, uint64_t> unrecorded_losses_ CAIRN_GUARDED_BY(checkpoint_lock);
  std::map<uint32_t, uint64_t> truncated_to_ CAIRN_GUARDED_BY(checkpoint_lock);  // sizes, by segment
  std::set<ChunkId> lost_replicas_ CAIRN_GUARDED_BY(checkpoint_lock);            // not reported yet
  size_t segments_checked_ CAIRN_GUARDED_BY(checkpoint_lock) = 0;
};

}  // namespace cairn::chunkserver
