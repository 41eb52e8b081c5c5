// The running resyncs of a store, and the shadow data that each has received.
//
// Thread-safety: any thread, holding the locks that a method names.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <unordered_map>
#include <vector>

#include "chunkserver/store/checkpointer.h"
#include "chunkserver/store/defragmenter.h"
#include "chunkserver/store/reads.h"
#include "chunkserver/store/record_writer.h"
#include "chunkserver/store/space_admission.h"
#include "chunkserver/store/store_files.h"

namespace cairn::chunkserver {

// kInvalidArgument for a bad range; kCorrupt if the data does not match its checksums.
Status ValidateSyncData(ChunkId chunk, uint64_t offset, std::span<const std::byte> data,
                        std::span<const uint32_t> checksums);

class ReplicaSyncs {
 public:
  ReplicaSyncs(StoreFiles& files, Defragmenter& defragmenter, RecordWriter& writer,
               Checkpointer& checkpointer, SpaceAdmission& admission, StoreReader& reader)
      : directory_(files.directory),
        log_(files.log.get()),
        index_(files.index.get()),
        defragmenter_(defragmenter),
        writer_(writer),
        checkpointer_(checkpointer),
        admission_(admission),
        reader_(reader) {}

  // As in ChunkStore.
  Status SyncStart(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length);
  Status SyncAdvance(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length);
  Status SyncPrepare(ChunkId chunk, const SyncPlan& plan);
  Status SyncFinish(ChunkId chunk, Stamp base, replication::ReplicaInfo* info);
  Status SyncInstall(ChunkId chunk, Stamp base);
  void SyncAbandon(ChunkId chunk);
  // For validated data. Does not wait for room.
  Status TrySyncWrite(ChunkId chunk, uint64_t offset, std::span<const std::byte> data,
                      std::span<const uint32_t> checksums);

  void DropShadow(ChunkId chunk) CAIRN_REQUIRES(write_lock);
  void DropAllShadows() CAIRN_REQUIRES(write_lock) { shadows_.clear(); }
  // Segments with shadow data, which must not be reclaimed.
  std::set<uint32_t> PinnedSegments() const CAIRN_REQUIRES(write_lock);

 private:
  // What a running sync has received. Nothing of it is in the index.
  struct Shadow {
    uint64_t generation = 0;
    Stamp base;
    uint64_t length = 0;
    SyncPlan plan;
    bool advanced = false;  // a block that equals the lender's is stored then: `holes` may hide that one
    uint32_t lender_fingerprint = 0;
    std::vector<BlockRange> holes;          // in the view that it began as
    std::map<uint64_t, Extent> extents;     // by first block, disjoint
    std::map<uint32_t, uint64_t> segments;  // bytes per segment: these segments are not reclaimed meanwhile
  };

  // The lender's bytes there; none if there is no lender, or it cannot be read.
  Result<std::optional<ReadData>> ReadLender(ChunkId chunk, uint64_t offset, size_t length);
  // Checks that the lender is as it was, and returns its extents for `map`.
  Result<std::vector<Extent>> Borrow(const Shadow& shadow, Record* map) CAIRN_REQUIRES(write_lock);
  Status SwapIn(ChunkId chunk, Stamp base, std::optional<uint64_t> generation);
  Result<std::vector<Extent>> SwappedMap(ChunkId chunk, const Shadow& shadow, const PresentReplica& present,
                                         std::vector<Extent> view) CAIRN_REQUIRES(write_lock);

  StoreDirectory& directory_;
  SegmentLog* const log_;
  Index* const index_;
  Defragmenter& defragmenter_;
  RecordWriter& writer_;
  Checkpointer& checkpointer_;
  SpaceAdmission& admission_;
  StoreReader& reader_;

  std::unordered_map<ChunkId, Shadow> shadows_ CAIRN_GUARDED_BY(write_lock);
  uint64_t next_generation_ CAIRN_GUARDED_BY(write_lock) = 1;
};

}  // namespace cairn::chunkserver
