#include "chunkserver/store/index.h"

#include <rocksdb/db.h>

#include <algorithm>
#include <filesystem>
#include <limits>
#include <system_error>

#include "chunkserver/store/codec.h"
#include "chunkserver/store/index_db.h"
#include "chunkserver/store/index_keys.h"
#include "common/check.h"

namespace cairn::chunkserver {
namespace {

constexpr uint32_t kIndexFormat = 2;
constexpr size_t kMaxUnsavedSegments = 256;  // bounds the work of Freeze
constexpr uint64_t kListBuildMemoryBytes = 32u << 20;

// What a record replaces, as disjoint ranges in order.
std::vector<BlockRange> ReplacedRanges(const Record& record) {
  std::vector<BlockRange> ranges;
  if (record.type == RecordType::kMap || record.type == RecordType::kErase) {
    if (record.type == RecordType::kMap || record.quarantine_until == 0) ranges.push_back({0, kAllBlocks});
    return ranges;
  }
  if (record.type == RecordType::kShadow) return ranges;
  if (record.drop_begin < record.drop_end) ranges.push_back({record.drop_begin, record.drop_end});
  for (const Extent& extent : record.extents) ranges.push_back({extent.block, extent.end_block()});
  std::sort(ranges.begin(), ranges.end(), [](const BlockRange& a, const BlockRange& b) { return a.begin < b.begin; });
  std::vector<BlockRange> merged;
  for (const BlockRange& range : ranges) {
    if (!merged.empty() && range.begin <= merged.back().end) {
      merged.back().end = std::max(merged.back().end, range.end);
    } else {
      merged.push_back(range);
    }
  }
  return merged;
}

}  // namespace

struct Index::Change {
  struct Use {
    int64_t bytes = 0, extents = 0;
  };
  IndexBatch batch;
  std::map<uint32_t, Use> live;      // by segment
  std::vector<Extent> put;
  std::vector<Extent> dropped;       // only of a chunk in a family
  std::vector<uint64_t> removed;     // by first block; where none was put instead
  int64_t blocks = 0;  // more held by extents than before
  std::optional<ChunkEntry> next;
};

Index::Index(const IndexOptions& options, std::unique_ptr<IndexDb> db)
    : options_(options), db_(std::move(db)) {}
Index::~Index() = default;

Result<std::unique_ptr<Index>> Index::Open(const IndexOptions& options, bool create) {
  CAIRN_ASSIGN_OR_RETURN(auto db, IndexDb::Open(options.directory, options.cache_bytes, create,
                                                options.read_only ? IndexDb::Access::kRead : IndexDb::Access::kWrite));
  std::unique_ptr<Index> index(new Index(options, std::move(db)));
  CAIRN_RETURN_IF_ERROR(index->Load());
  return index;
}

Status Index::Destroy(const std::string& directory) {
  std::error_code error;
  std::filesystem::remove_all(directory, error);
  return error ? ErrnoStatus(error.value(), "remove the index in " + directory) : Status::Ok();
}

Status Index::Load() {
  CAIRN_ASSIGN_OR_RETURN(const auto position, db_->Get(std::string(keys::kPosition)));
  if (!position) return Status::Ok();  // nothing was ever written here: replay begins at the very beginning
  CAIRN_ASSIGN_OR_RETURN(const auto format, db_->Get(std::string(keys::kFormat)));
  if (!format || ByteReader(*format).U32() != kIndexFormat) {
    return {StatusCode::kCorrupt, "the index in " + options_.directory + " has no known format"};
  }
  CAIRN_ASSIGN_OR_RETURN(const auto floor, db_->Get(std::string(keys::kFloor)));
  CAIRN_ASSIGN_OR_RETURN(const auto totals, db_->Get(std::string(keys::kTotals)));
  if (position->size() != 8 || !totals || totals->size() != 8 || (floor && floor->size() != 8)) {
    return {StatusCode::kCorrupt, "the index in " + options_.directory + " lacks its own counters"};
  }
  checkpoint_ = LogPosition::Unpack(ByteReader(*position).U64());
  if (floor) epoch_floor_ = ByteReader(*floor).U64();
  chunks_ = ByteReader(*totals).U64();
  // An older version moves the checkpoint without this mark, and changes no entry without moving the checkpoint.
  CAIRN_ASSIGN_OR_RETURN(const auto listed, db_->Get(std::string(keys::kListed)));
  has_chunk_list_ = listed == position;
  CAIRN_ASSIGN_OR_RETURN(const auto defragmented, db_->Get(std::string(keys::kDefragmented)));
  if (defragmented) defragmented_ = LogPosition::Unpack(ByteReader(*defragmented).U64());
  rocksdb::ReadOptions read;
  read.total_order_seek = true;
  CAIRN_ASSIGN_OR_RETURN(const auto it, db_->Scan("", read));
  for (it->Seek("l"); it->Valid() && it->key().starts_with("l"); it->Next()) {
    ByteReader in(it->value().ToStringView());
    SegmentUse use;
    use.bytes = in.U64();
    if (it->value().size() > sizeof use.bytes) {  // older versions said no more
      use.extents = in.U64();
      use.payload = in.U64();
      if (in.left() > 0) use.end = in.U64();
    }
    used_ += use.bytes;
    segments_.Load(static_cast<uint32_t>(keys::ReadBigEndian(it->key().ToStringView().substr(1))), use);
  }
  // After each walk: the next seek forgets an error.
  const auto walked = [&] { return FromRocks(it->status(), "read the index in " + options_.directory); };
  CAIRN_RETURN_IF_ERROR(walked());
  for (it->Seek("q"); it->Valid() && it->key().starts_with("q"); it->Next()) ++quarantined_;
  CAIRN_RETURN_IF_ERROR(walked());
  ChunkId highest;
  for (const char kind : {'c', 'g'}) {
    it->SeekForPrev(keys::WithNumber(kind, std::numeric_limits<uint64_t>::max()));
    CAIRN_RETURN_IF_ERROR(walked());
    if (it->Valid() && it->key()[0] == kind) highest = std::max(highest, keys::ChunkOf(it->key().ToStringView()));
  }
  seen_ = SeenChunks(highest);
  return Status::Ok();
}

Status Index::BuildChunkList(const std::function<void()>& advanced) {
  const auto save = [this] {
    const Status frozen = Freeze(checkpoint_);
    return frozen.ok() ? FinishCheckpoint() : frozen;
  };
  const auto write = [&](std::string key, std::optional<std::string> value) -> Status {
    IndexBatch batch;
    batch.changes.emplace_back(std::move(key), std::move(value));
    CAIRN_RETURN_IF_ERROR(db_->Write(batch));
    advanced();
    memory_bytes_ += batch.MemoryBytes();
    return memory_bytes_ < kListBuildMemoryBytes ? Status::Ok() : save();
  };
  {
    CAIRN_ASSIGN_OR_RETURN(const auto stale, db_->Scan("e"));
    for (stale->Seek("e"); stale->Valid() && stale->key().starts_with("e"); stale->Next())
      CAIRN_RETURN_IF_ERROR(write(stale->key().ToString(), std::nullopt));
    CAIRN_RETURN_IF_ERROR(FromRocks(stale->status(), "read the index in " + options_.directory));
  }
  Status written;
  CAIRN_RETURN_IF_ERROR(ForEach(ChunkId{}, [&](ChunkId chunk, const ChunkEntry& entry) {
    written = write(keys::Listed(chunk), EncodeEntry(entry));
    return written.ok();
  }));
  CAIRN_RETURN_IF_ERROR(written);
  has_chunk_list_ = true;
  return save();
}

void Index::PutEntry(ChunkId chunk, const ChunkEntry& entry, IndexBatch* batch) const {
  std::string value = EncodeEntry(entry);
  if (has_chunk_list_) batch->Put(keys::Listed(chunk), value);
  batch->Put(keys::Entry(chunk), std::move(value));
}

void Index::SetDefragmented(LogPosition position) {
  if (position == defragmented_) return;
  defragmented_ = position;
  memory_bytes_ = std::max<uint64_t>(memory_bytes_, 1);  // or the checkpoint of an idle disk would be skipped
}

Result<std::optional<ChunkEntry>> Index::Find(ChunkId chunk) {
  if (const EntryCache::Cached* cached = entries_.Find(chunk)) return std::optional(cached->entry);
  if (chunk == absent_ || seen_.Never(chunk)) return std::optional<ChunkEntry>();
  CAIRN_ASSIGN_OR_RETURN(auto entry, Peek(chunk));
  if (entry) {
    entries_.Put(chunk, {.entry = *entry});
  } else {
    absent_ = chunk;
  }
  return entry;
}

Result<uint64_t> Index::AllocatedBlocks(ChunkId chunk) {
  CAIRN_ASSIGN_OR_RETURN(const auto entry, Find(chunk));
  if (!entry) return uint64_t{0};
  std::optional<uint64_t>& known = entries_.Find(chunk)->blocks;
  if (known) return *known;
  CAIRN_ASSIGN_OR_RETURN(const View view, LookInDb(chunk, 0, kAllBlocks, Source::kDisk));
  uint64_t blocks = 0;
  for (const Extent& extent : view.extents) blocks += extent.end_block() - extent.block;
  known = blocks;
  return blocks;
}

void Index::Remember(ChunkId chunk, const ChunkEntry& entry, bool is_new, int64_t more_blocks) {
  std::optional<uint64_t> blocks;
  if (is_new) blocks = 0;
  if (const EntryCache::Cached* cached = entries_.Find(chunk)) blocks = cached->blocks;
  if (blocks) *blocks += static_cast<uint64_t>(more_blocks);
  entries_.Put(chunk, {entry, blocks});
}

void Index::PutExtent(ChunkId chunk, const Extent& extent, Change* change) {
  for (uint64_t block = extent.block; block < extent.end_block(); block += kMaxExtentBlocks) {
    Extent part = extent.Slice(block, std::min(block + kMaxExtentBlocks, extent.end_block()));
    change->batch.Put(keys::ExtentAt(chunk, part.block), EncodeExtent(part));
    Change::Use& use = change->live[part.at.segment];
    use.bytes += part.bytes;
    ++use.extents;
    change->blocks += static_cast<int64_t>(part.end_block() - part.block);
    change->put.push_back(std::move(part));
  }
}

Status Index::ReplaceExtents(const Record& record, const ChunkEntry& old, Change* change) {
  const std::vector<BlockRange> ranges = ReplacedRanges(record);
  if (!ranges.empty() && ranges.front().begin < old.end_block) {
    CAIRN_ASSIGN_OR_RETURN(const Touched touched, Touch(record.chunk, ranges));
    // Both are in order, so one pass does: what is moved together may be thousands of small parts of a chunk.
    auto first = ranges.begin();
    for (const Extent* extent : touched.extents) {
      while (first != ranges.end() && first->end <= extent->block) ++first;
      std::vector<Extent> rest;  // what the ranges leave of it
      uint64_t from = extent->block;
      bool replaced = false;
      for (auto range = first; range != ranges.end() && range->begin < extent->end_block(); ++range) {
        replaced = true;
        if (range->begin > from) rest.push_back(extent->Slice(from, range->begin));
        from = std::max(from, range->end);
      }
      if (!replaced) continue;
      if (from < extent->end_block()) rest.push_back(extent->Slice(from, extent->end_block()));
      Change::Use& use = change->live[extent->at.segment];
      use.bytes -= extent->bytes;
      --use.extents;
      change->blocks -= static_cast<int64_t>(extent->end_block() - extent->block);
      change->removed.push_back(extent->block);
      if (old.lineage.family) change->dropped.push_back(*extent);
      for (const Extent& part : rest) PutExtent(record.chunk, part, change);
    }
  }
  if (record.type != RecordType::kShadow) {
    for (const Extent& extent : record.extents) PutExtent(record.chunk, extent, change);
  }
  // Most are replaced by one that begins in the same place.
  std::vector<uint64_t> put;
  for (const Extent& extent : change->put) put.push_back(extent.block);
  std::sort(put.begin(), put.end());
  std::erase_if(change->removed, [&put](uint64_t block) { return std::binary_search(put.begin(), put.end(), block); });
  for (const uint64_t block : change->removed) change->batch.Delete(keys::ExtentAt(record.chunk, block));
  return Status::Ok();
}

Status Index::CountSharing(const Record& record, LogPosition at, const ChunkEntry& old, Change* change) {
  const ChunkEntry next = change->next.value_or(ChunkEntry{});
  for (const Extent& extent : change->dropped) ++change->live[extent.at.segment].extents;
  std::vector<Extent> older;  // than the record, whose own payload nobody else has
  for (const Extent& extent : change->put) {
    if (next.lineage.family) --change->live[extent.at.segment].extents;
    if (extent.at < at) older.push_back(extent);
  }
  CAIRN_ASSIGN_OR_RETURN(const auto shared,
                         families_.SharedGrowth(record.chunk, {old.lineage.family, change->dropped}, {next.lineage.family, older}));
  for (const auto& [segment, bytes] : shared) change->live[segment].bytes -= bytes;
  if (next.map_at == old.map_at) return Status::Ok();
  if (old.map_bytes != 0) change->live[old.map_at.segment].extents -= static_cast<int64_t>(old.map_bytes / kMovedHeadBytes);
  change->live[at.segment].extents += static_cast<int64_t>(next.map_bytes / kMovedHeadBytes);
  return families_.Enroll(record, old.lineage.family, at, &change->batch);
}

void Index::UpdateHotExtents(const Record& record, const Change& change) {
  if (record.type == RecordType::kMap || record.type == RecordType::kErase) return hot_extents_.Forget(record.chunk);
  for (const uint64_t block : change.removed) hot_extents_.Erase(record.chunk, block);
  for (const Extent& extent : change.put) hot_extents_.Put(record.chunk, extent);
  hot_extents_.Trim(record.chunk);
}

Status Index::Apply(const Record& record, const SegmentLog::Place& place) {
  if (record.type == RecordType::kSegmentHeader) return Status::Ok();
  Change change;
  if (record.type == RecordType::kEpochFloor) {
    ByteWriter floor;
    floor.U64(record.state.promised.value());
    change.batch.Put(std::string(keys::kFloor), std::string(floor.view()));
    CAIRN_RETURN_IF_ERROR(db_->Write(change.batch));
    epoch_floor_ = record.state.promised.value();
    return Status::Ok();
  }
  const ChunkId chunk = record.chunk;
  CAIRN_ASSIGN_OR_RETURN(const auto old, Find(chunk));
  if (chunk == absent_) absent_ = {};
  const bool never_here = seen_.Never(chunk);
  seen_.Add(chunk);
  const bool was_visible = old && old->quarantine_until == 0;
  const bool gone = record.type == RecordType::kErase && record.quarantine_until == 0;
  if (old || !record.extents.empty()) {
    CAIRN_RETURN_IF_ERROR(ReplaceExtents(record, old.value_or(ChunkEntry{}), &change));
  }
  if (gone) {
    change.batch.Delete(keys::Entry(chunk));
    if (has_chunk_list_) change.batch.Delete(keys::Listed(chunk));
    ByteWriter grave;
    grave.U64(place.begin.Pack());
    grave.U32(record.first_segment);
    grave.U32(record.drop_end != 0 ? static_cast<uint32_t>(record.drop_end) : place.begin.segment);
    change.batch.Put(keys::GraveOf(chunk), std::string(grave.view()));
    grave_of_ = {};
  } else {
    change.next = NextEntry(old ? &*old : nullptr, record, place);
    PutEntry(chunk, *change.next, &change.batch);
    if (!old && !never_here) {
      CAIRN_ASSIGN_OR_RETURN(const auto grave, FindGrave(chunk));
      if (grave) change.batch.Delete(keys::GraveOf(chunk));
      grave_of_ = {};
    }
  }
  if (record.quarantine_until != 0) {
    ByteWriter until;
    until.U64(record.quarantine_until);
    change.batch.Put(keys::Quarantine(chunk), std::string(until.view()));
  } else if (old && old->quarantine_until != 0) {
    change.batch.Delete(keys::Quarantine(chunk));
  }
  if (record.lineage.family || (old && old->lineage.family))
    CAIRN_RETURN_IF_ERROR(CountSharing(record, place.begin, old.value_or(ChunkEntry{}), &change));
  memory_bytes_ += change.batch.MemoryBytes();
  CAIRN_RETURN_IF_ERROR(db_->Write(change.batch));

  if (change.next) {
    Remember(chunk, *change.next, /*is_new=*/!old, change.blocks);
  } else {
    entries_.Forget(chunk);
  }
  UpdateHotExtents(record, change);
  views_.Forget(chunk);
  const bool is_visible = change.next && change.next->quarantine_until == 0;
  chunks_ += is_visible && !was_visible ? 1 : 0;
  chunks_ -= !is_visible && was_visible ? 1 : 0;
  quarantined_ += change.next && !is_visible ? 1 : 0;
  quarantined_ -= old && !was_visible ? 1 : 0;
  for (const auto& [segment, delta] : change.live) {
    SegmentUse use = segments_.Get(segment);
    use.bytes = static_cast<uint64_t>(static_cast<int64_t>(use.bytes) + delta.bytes);
    // What an older version put there was not counted.
    use.extents = static_cast<uint64_t>(std::max<int64_t>(0, static_cast<int64_t>(use.extents) + delta.extents));
    used_ = static_cast<uint64_t>(static_cast<int64_t>(used_) + delta.bytes);
    segments_.Set(segment, use);
  }
  SegmentUse written = segments_.Get(place.begin.segment);
  written.payload += record.payload_bytes;
  written.end = place.end.offset;
  segments_.Set(place.begin.segment, written);
  return SaveSegments(kMaxUnsavedSegments);
}

Status Index::SaveSegments(size_t at_least) {
  IndexBatch batch;
  for (const auto& [segment, use] : segments_.TakeUnsaved(at_least)) {
    ByteWriter row;
    for (const uint64_t value : {use.bytes, use.extents, use.payload, use.end}) row.U64(value);
    batch.Put(keys::Segment(segment), std::string(row.view()));
  }
  memory_bytes_ += batch.MemoryBytes();
  return batch.changes.empty() ? Status::Ok() : db_->Write(batch);
}

Status Index::ApplyStates(std::span<const Record> records, std::span<const SegmentLog::Place> places) {
  IndexBatch batch;
  std::vector<ChunkEntry> next;
  for (size_t i = 0; i < records.size(); ++i) {
    CAIRN_ASSIGN_OR_RETURN(const auto old, Find(records[i].chunk));
    CAIRN_CHECK(old && records[i].type == RecordType::kState && records[i].extents.empty());
    next.push_back(NextEntry(&*old, records[i], places[i]));
    PutEntry(records[i].chunk, next.back(), &batch);
  }
  memory_bytes_ += batch.MemoryBytes();
  CAIRN_RETURN_IF_ERROR(db_->Write(batch));
  for (size_t i = 0; i < records.size(); ++i) {
    const ChunkId chunk = records[i].chunk;
    Remember(chunk, next[i], /*is_new=*/false, 0);
    views_.Forget(chunk);
  }
  return Status::Ok();
}

Result<std::optional<Grave>> Index::FindGrave(ChunkId chunk) {
  if (chunk && chunk == grave_of_) return grave_;
  if (seen_.Never(chunk)) return std::optional<Grave>();
  CAIRN_ASSIGN_OR_RETURN(const auto value, db_->Get(keys::GraveOf(chunk)));
  grave_of_ = chunk;
  grave_.reset();
  if (value) {
    ByteReader in(*value);
    grave_.emplace();
    grave_->erased_at = LogPosition::Unpack(in.U64());
    grave_->first_segment = in.U32();
    grave_->last_segment = in.left() > 0 ? in.U32() : grave_->erased_at.segment;  // older versions did not keep it
  }
  return grave_;
}

Status Index::DropGrave(ChunkId chunk) {
  grave_of_ = {};
  IndexBatch batch;
  batch.Delete(keys::GraveOf(chunk));
  return db_->Write(batch);
}

Status Index::ForgetSegment(uint32_t number) {
  IndexBatch batch;
  batch.Delete(keys::Segment(number));
  CAIRN_ASSIGN_OR_RETURN(const std::vector<ChunkId> sharing, families_.In(number));
  for (const ChunkId family : sharing) batch.Delete(keys::SharedIn(number, family));
  CAIRN_RETURN_IF_ERROR(db_->Write(batch));
  used_ -= segments_.Get(number).bytes;
  segments_.Erase(number);
  return Status::Ok();
}

Result<std::vector<ChunkId>> Index::QuarantinesEndingBy(uint64_t wall_seconds, size_t limit, ChunkId after) const {
  std::vector<ChunkId> chunks;
  CAIRN_ASSIGN_OR_RETURN(const auto it, db_->Scan("q"));
  for (it->Seek(keys::Quarantine(after) + '\0'); it->Valid() && it->key().starts_with("q") && chunks.size() < limit; it->Next()) {
    if (ByteReader(it->value().ToStringView()).U64() <= wall_seconds) {
      chunks.push_back(keys::ChunkOf(it->key().ToStringView()));
    }
  }
  CAIRN_RETURN_IF_ERROR(FromRocks(it->status(), "read the index in " + options_.directory));
  return chunks;
}

Status Index::Freeze(LogPosition position) {
  IndexBatch batch;
  const auto number = [](uint64_t value) {
    ByteWriter out;
    out.U64(value);
    return std::string(out.view());
  };
  ByteWriter format;
  format.U32(kIndexFormat);
  batch.Put(std::string(keys::kFormat), std::string(format.view()));
  batch.Put(std::string(keys::kPosition), number(position.Pack()));
  if (has_chunk_list_) batch.Put(std::string(keys::kListed), number(position.Pack()));
  batch.Put(std::string(keys::kDefragmented), number(defragmented_.Pack()));
  batch.Put(std::string(keys::kTotals), number(chunks_));
  CAIRN_RETURN_IF_ERROR(SaveSegments(0));
  CAIRN_RETURN_IF_ERROR(db_->Write(batch));
  CAIRN_RETURN_IF_ERROR(db_->StartFlush());
  memory_bytes_ = 0;
  checkpoint_ = position;
  return Status::Ok();
}

Status Index::FinishCheckpoint() { return db_->WaitForFlush(); }

void Index::RemoveOldFiles() { db_->RemoveOldFiles(); }

}  // namespace cairn::chunkserver
