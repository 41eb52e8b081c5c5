// Moves live blocks to the end of the log, to empty a segment or to defragment a chunk.
//
// Thread-safety: any thread, holding the locks that a method names.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "chunkserver/store/checkpointer.h"
#include "chunkserver/store/defragmenter.h"
#include "chunkserver/store/lost_segments.h"
#include "chunkserver/store/reclaim_pace.h"
#include "chunkserver/store/reclaim_planner.h"
#include "chunkserver/store/record_writer.h"
#include "chunkserver/store/shared_blocks.h"
#include "chunkserver/store/store_files.h"

namespace cairn::chunkserver {

class Evacuator {
 public:
  // The file system is asked again for room after so many moved bytes.
  static constexpr uint64_t kMoveGrant = 4ull << 20;

  Evacuator(StoreFiles& files, Defragmenter& defragmenter, RecordWriter& writer, Checkpointer& checkpointer,
            ReclaimPlanner& planner, LostSegments& losses)
      : options_(files.directory.options()),
        directory_(files.directory),
        space_(files.space),
        log_(files.log.get()),
        index_(files.index.get()),
        defragmenter_(defragmenter),
        writer_(writer),
        checkpointer_(checkpointer),
        planner_(planner),
        losses_(losses) {}

  // As in ChunkStore.
  void ReportDamageTo(DamageSink report);
  Result<std::optional<uint64_t>> Defragment();

  // Unreadable blocks stay behind. kNoSpace: moving more would leave no room for the checkpoint.
  Status Evacuate(uint32_t number, ReclaimPace& pace) CAIRN_REQUIRES(checkpoint_lock);
  // The parts of `extents` that the index still refers to at the same place, in order.
  Result<std::vector<Extent>> LiveParts(ChunkId chunk, const std::vector<Extent>& extents)
      CAIRN_REQUIRES(write_lock);
  // The next move asks the file system again.
  void ForgetFreeSpace() CAIRN_REQUIRES(checkpoint_lock) { moved_since_asked_ = 0; }
  void EndRound() CAIRN_REQUIRES(checkpoint_lock) {
    ForgetFreeSpace();
    moved_bytes_ = 0;
  }

  uint64_t moved_bytes() const { return moved_bytes_; }  // in this round
  uint64_t defragmented_bytes() const CAIRN_REQUIRES(write_lock) { return defragmented_bytes_; }

 private:
  // One chunk's extents in a segment, and the offsets of its records, in order.
  struct Written {
    std::vector<Extent> extents;
    std::vector<LogPosition> records;
  };
  // The parts of some extents of a segment that were still live when they were read.
  struct LiveBytes {
    struct Part {
      Status status;
      std::vector<std::byte> bytes;
    };
    std::vector<Extent> parts;
    std::map<uint32_t, Part> by_offset;  // in the segment
  };

  // A family's blocks are written once as shadows, and then each member gets a map that names them.
  Status EvacuateFamilies(uint32_t number, ReclaimPace& pace) CAIRN_REQUIRES(checkpoint_lock);
  Status MoveShared(ChunkId family, std::vector<Extent> extents, SharedBlocks* shared)
      CAIRN_REQUIRES(checkpoint_lock);
  Status RemapMembers(ChunkId family, const SharedBlocks& shared) CAIRN_REQUIRES(checkpoint_lock);
  Status EvacuateRecords(uint32_t number, ReclaimPace& pace) CAIRN_REQUIRES(checkpoint_lock);
  Status EvacuateRecord(const Record& record, LogPosition begin) CAIRN_REQUIRES(checkpoint_lock);
  Status EvacuateWritten(ChunkId chunk, const Written& written) CAIRN_REQUIRES(checkpoint_lock);
  Result<LiveBytes> ReadLive(ChunkId chunk, const std::vector<Extent>& extents)
      CAIRN_REQUIRES(checkpoint_lock);
  Status MoveLive(ChunkId chunk, const LiveBytes& live) CAIRN_REQUIRES(checkpoint_lock)
      CAIRN_REQUIRES(write_lock);
  Status SayAgain(Record* record) CAIRN_REQUIRES(checkpoint_lock) CAIRN_REQUIRES(write_lock);
  Status CarryErase(const Record& record, LogPosition begin) CAIRN_REQUIRES(checkpoint_lock)
      CAIRN_REQUIRES(write_lock);
  Status CheckRoomToMove(uint64_t bytes) CAIRN_REQUIRES(checkpoint_lock) CAIRN_REQUIRES(write_lock);
  Status CommitMove(Record* record, std::span<const std::span<const std::byte>> payload)
      CAIRN_REQUIRES(checkpoint_lock) CAIRN_REQUIRES(write_lock);

  const StoreOptions& options_;
  StoreDirectory& directory_;
  DiskSpace& space_;
  SegmentLog* const log_;
  Index* const index_;
  Defragmenter& defragmenter_;
  RecordWriter& writer_;
  Checkpointer& checkpointer_;
  ReclaimPlanner& planner_;
  LostSegments& losses_;

  DamageSink report_damage_ CAIRN_GUARDED_BY(checkpoint_lock);
  uint64_t free_for_moves_ CAIRN_GUARDED_BY(checkpoint_lock) = 0;  // when the file system was last asked
  uint64_t moved_since_asked_ CAIRN_GUARDED_BY(checkpoint_lock) = 0;
  std::atomic<uint64_t> moved_bytes_{0};
  uint64_t defragmented_bytes_ CAIRN_GUARDED_BY(write_lock) = 0;
};

}  // namespace cairn::chunkserver
