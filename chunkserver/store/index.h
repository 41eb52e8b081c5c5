// The index of one disk: which blocks of which chunk lie where, and the state of each replica, in RocksDB.
//
// Its write-ahead log is the segment log: changes go to memory only, and Checkpoint writes them to disk
// together with the log position that they correspond to. The caller syncs the segments up to that position
// first, so the index on disk is never ahead of the segments. Nothing else makes RocksDB write its memory to
// disk (docs/decisions/chunk-store.md).
//
//   index->Apply(record, place)    after the record was appended; replay after a stop calls the very same function
//   index->Freeze(position)        under the store's lock, everything up to `position` synced and applied
//   index->FinishCheckpoint()      outside the lock: waits until it is on disk
//
// Thread-safety: Apply, Freeze and the methods named "serialised" under the caller's lock; the others from
// any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "chunkserver/store/chunk_entry.h"
#include "chunkserver/store/entry_cache.h"
#include "chunkserver/store/families.h"
#include "chunkserver/store/hot_extents.h"
#include "chunkserver/store/seen_chunks.h"
#include "chunkserver/store/segment_log.h"
#include "chunkserver/store/segment_table.h"
#include "chunkserver/store/view_cache.h"
#include "common/status.h"

namespace cairn::chunkserver {

class IndexDb;
struct IndexBatch;

struct IndexOptions {
  std::string directory;
  uint64_t cache_bytes = 32ull << 20;
  bool read_only = false;  // changes stay in memory, and checkpoints fail
};

class Index {
 public:
  // kCorrupt: there is no index, or it is damaged; build it again from the segments (Destroy, then Open with
  // create).
  static Result<std::unique_ptr<Index>> Open(const IndexOptions& options, bool create);
  static Status Destroy(const std::string& directory);
  ~Index();

  // The chunk list repeats the entries apart from the extents, which spares ForEach a read for each large chunk. Older versions do not keep it
  // up to date; it is then unused until it is built again.
  bool has_chunk_list() const { return has_chunk_list_; }
  // Before the first Apply. Needs up to kListBytesPerChunk on disk.
  static constexpr uint64_t kListBytesPerChunk = 512;
  Status BuildChunkList(const std::function<void()>& advanced);

  // Where replay begins: {0, 0} is the very beginning.
  LogPosition checkpoint() const { return checkpoint_; }
  Epoch epoch_floor() const {
    return Epoch(epoch_floor_.load(std::memory_order_acquire));
  }  // from any thread

  // Serialised.
  Status Apply(const Record& record, const SegmentLog::Place& place);
  // The same for records of type kState of chunks that are here, with one write.
  Status ApplyStates(std::span<const Record> records, std::span<const SegmentLog::Place> places);
  Result<std::optional<ChunkEntry>> Find(ChunkId chunk);  // through the cache of hot entries
  // Blocks of the chunk that extents hold; 0 for one that is not known. Counted once, then kept with the cached entry: whoever
  // syncs asks each time.
  Result<uint64_t> AllocatedBlocks(ChunkId chunk);
  // Extents that touch one of the ranges (disjoint, in order, at least one), and perhaps others between them. A chunk that is asked about again and again is kept in memory, unlike by Look.
  struct Touched {
    std::vector<const Extent*> extents;  // good until the next change
    std::vector<Extent> kept;            // what they point to, unless that is in memory anyway
  };
  enum class Heat : bool { kCounts, kUnchanged };  // kUnchanged: the change that it is for will ask again
  Result<Touched> Touch(ChunkId chunk, std::span<const BlockRange> ranges, Heat heat = Heat::kCounts);
  const SegmentTable& segments() const { return segments_; }  // from any thread
  const Families& families() const { return families_; }
  uint64_t chunks() const { return chunks_; }
  uint64_t quarantined_chunks() const { return quarantined_; }
  uint64_t used_bytes() const { return used_; }
  Result<std::optional<Grave>> FindGrave(ChunkId chunk);
  Status DropGrave(ChunkId chunk);
  Status ForgetSegment(uint32_t number);
  Result<std::vector<ChunkId>> QuarantinesEndingBy(uint64_t wall_seconds, size_t limit, ChunkId after = {}) const;
  // Bytes of memory that the next checkpoint will write.
  uint64_t memory_bytes() const { return memory_bytes_; }
  Status Freeze(LogPosition position);
  // Chunks whose last record ends before this need no defragmenting. Saved with the next checkpoint.
  LogPosition defragmented() const { return defragmented_; }
  void SetDefragmented(LogPosition position);

  Status FinishCheckpoint();
  // Files that a compaction replaced while somebody was reading from them stay until the next checkpoint, which on a full disk may need
  // their room: this removes them. Returns when it is done.
  void RemoveOldFiles();
  // The entry without the cache.
  Result<std::optional<ChunkEntry>> Peek(ChunkId chunk) const;
  // The same, cheaper for many chunks in ascending order.
  Result<std::optional<ChunkEntry>> PeekListed(ChunkId chunk) const;
  // Entry and the extents that touch blocks [begin, end), as of one moment.
  struct View {
    std::optional<ChunkEntry> entry;
    std::vector<Extent> extents;
  };
  // only_memory: kBusy rather than waiting for the disk.
  Result<View> Look(ChunkId chunk, uint64_t begin, uint64_t end, bool only_memory = false) const;
  // As Look, for background work: it leaves the caches as they are.
  Result<View> Survey(ChunkId chunk, BlockRange blocks) const { return LookInDb(chunk, blocks.begin, blocks.end, Source::kDiskOnce); }
  Status ForEach(ChunkId after, const std::function<bool(ChunkId, const ChunkEntry&)>& visit) const;

 private:
  // Longer extents are stored in parts: overwriting one block then rewrites at most this many checksums.
  static constexpr uint64_t kMaxExtentBlocks = 64;
  enum class Source : uint8_t { kMemory, kDisk, kDiskOnce };
  Result<View> LookInDb(ChunkId chunk, uint64_t begin, uint64_t end, Source source, size_t max_extents = SIZE_MAX) const;
  Result<std::optional<Extent>> ExtentAround(ChunkId chunk, uint64_t block);
  Result<std::optional<Extent>> ExtentFrom(ChunkId chunk, uint64_t block);  // that begins there
  // Those that touch the range, of a chunk that is not among the hot ones, and perhaps others.
  Result<std::vector<Extent>> ReadExtents(ChunkId chunk, const ChunkEntry& entry, BlockRange range, bool may_load);
  Status Malformed(const char* what, ChunkId chunk) const;
  struct Change;  // of one record: the batch, and what it does to the accounting
  Index(const IndexOptions& options, std::unique_ptr<IndexDb> db);
  Status Load();
  Result<std::optional<ChunkEntry>> EntryAt(const std::string& key, ChunkId chunk) const;
  void PutEntry(ChunkId chunk, const ChunkEntry& entry, IndexBatch* batch) const;
  Status SaveSegments(size_t at_least);
  Status ReplaceExtents(const Record& record, const ChunkEntry& old, Change* change);
  // Corrects the change's accounting for a chunk that is or was in a family.
  Status CountSharing(const Record& record, LogPosition at, const ChunkEntry& old, Change* change);
  void UpdateHotExtents(const Record& record, const Change& change);
  static void PutExtent(ChunkId chunk, const Extent& extent, Change* change);
  void Remember(ChunkId chunk, const ChunkEntry& entry, bool is_new, int64_t more_blocks);

  const IndexOptions options_;
  const std::unique_ptr<IndexDb> db_;
  mutable ViewCache views_;
  SegmentTable segments_;
  const Families families_{*db_, *this};
  bool has_chunk_list_ = true;  // constant once the store is open

  // Guarded by the caller's lock.
  LogPosition checkpoint_;
  LogPosition defragmented_;
  std::atomic<uint64_t> epoch_floor_{0};
  uint64_t chunks_ = 0;
  uint64_t quarantined_ = 0;
  uint64_t used_ = 0;
  uint64_t memory_bytes_ = 0;
  SeenChunks seen_;
  // A new chunk is looked for by who checks it, who makes its record and who applies that: known to be absent
  // since, and its grave.
  ChunkId absent_;
  ChunkId grave_of_;
  std::optional<Grave> grave_;
  EntryCache entries_;
  HotExtents hot_extents_;
};

}  // namespace cairn::chunkserver
