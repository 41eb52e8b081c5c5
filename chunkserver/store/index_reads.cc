// Index: reading entries and extents.
#include <rocksdb/db.h>

#include <algorithm>

#include "chunkserver/store/index.h"
#include "chunkserver/store/index_db.h"
#include "chunkserver/store/index_keys.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kFewBlocks = 8;
constexpr size_t kListingReadBytes = 1u << 20;

}  // namespace

Status Index::Malformed(const char* what, ChunkId chunk) const {
  return {StatusCode::kCorrupt, "the index in " + options_.directory + " has a malformed " + what + " of chunk " + ToString(chunk)};
}

Result<std::optional<ChunkEntry>> Index::Peek(ChunkId chunk) const { return EntryAt(keys::Entry(chunk), chunk); }

Result<std::optional<ChunkEntry>> Index::PeekListed(ChunkId chunk) const {
  return has_chunk_list_ ? EntryAt(keys::Listed(chunk), chunk) : Peek(chunk);
}

Result<std::optional<ChunkEntry>> Index::EntryAt(const std::string& key, ChunkId chunk) const {
  CAIRN_ASSIGN_OR_RETURN(const auto value, db_->Get(key));
  if (!value) return std::optional<ChunkEntry>();
  auto entry = DecodeEntry(*value);
  if (!entry) return Malformed("entry", chunk);
  return entry;
}

Result<std::optional<Extent>> Index::ExtentFrom(ChunkId chunk, uint64_t block) {
  CAIRN_ASSIGN_OR_RETURN(const std::optional<std::string> value, db_->Get(keys::ExtentAt(chunk, block)));
  if (!value) return std::optional<Extent>();
  std::optional<Extent> extent = DecodeExtent(block, *value);
  if (!extent) return Malformed("extent", chunk);
  return extent;
}

// In a chunk that was overwritten all over it begins at that block.
Result<std::optional<Extent>> Index::ExtentAround(ChunkId chunk, uint64_t block) {
  CAIRN_ASSIGN_OR_RETURN(std::optional<Extent> extent, ExtentFrom(chunk, block));
  if (extent || block == 0) return extent;
  const std::string key = keys::ExtentAt(chunk, block);
  CAIRN_ASSIGN_OR_RETURN(const auto before, db_->AtOrBefore(keys::WithNumber('c', chunk.value()), key));
  if (!before || !keys::IsExtentOf(before->first, key)) return extent;
  extent = DecodeExtent(keys::BlockOf(before->first), before->second);
  if (!extent) return Malformed("extent", chunk);
  if (extent->end_block() <= block) extent.reset();
  return extent;
}

// By keys where few do: one costs a third of what an iterator does, which also needs all that is gathered to be written first.
Result<std::vector<Extent>> Index::ReadExtents(ChunkId chunk, const ChunkEntry& entry, BlockRange range, bool may_load) {
  std::vector<Extent> extents;
  if (entry.end_block <= kFewBlocks) {
    const auto add = [&](uint64_t block) -> Status {
      CAIRN_ASSIGN_OR_RETURN(std::optional<Extent> extent, ExtentFrom(chunk, block));
      if (extent) extents.push_back(*std::move(extent));
      return Status::Ok();
    };
    for (uint64_t block = range.begin + 1; extents.empty() && block-- > 0;) CAIRN_RETURN_IF_ERROR(add(block));
    for (uint64_t block = range.begin + 1; block < range.end; ++block) {
      if (extents.empty() || block >= extents.back().end_block()) CAIRN_RETURN_IF_ERROR(add(block));
    }
    return extents;
  }
  if (may_load && hot_extents_.WorthLoading(chunk)) {
    CAIRN_ASSIGN_OR_RETURN(View all, Look(chunk, 0, kAllBlocks));
    hot_extents_.Insert(chunk, all.extents);
    return std::move(all.extents);
  }
  const bool one_block = range.end - range.begin == 1;
  if (one_block || (range.begin == 0 && range.end <= kMaxExtentBlocks)) {  // most small files were written in one piece
    CAIRN_ASSIGN_OR_RETURN(std::optional<Extent> extent, ExtentAround(chunk, range.begin));
    if (extent) extents.push_back(*std::move(extent));
    if (one_block || (!extents.empty() && extents.front().end_block() >= range.end)) return extents;
  }
  CAIRN_ASSIGN_OR_RETURN(View present, Look(chunk, range.begin, range.end));
  return std::move(present.extents);
}

Result<Index::Touched> Index::Touch(ChunkId chunk, std::span<const BlockRange> ranges, Heat heat) {
  Touched touched;
  if (const ExtentMap* hot = hot_extents_.Find(chunk)) {
    touched.extents = hot->In(ranges);
    return touched;
  }
  CAIRN_ASSIGN_OR_RETURN(const auto entry, Find(chunk));
  const uint64_t begin = ranges.front().begin;
  const uint64_t end = std::min(ranges.back().end, entry ? entry->end_block : 0);
  if (begin >= end) return touched;
  const bool may_load = heat == Heat::kCounts && ranges.back().end != kAllBlocks;
  CAIRN_ASSIGN_OR_RETURN(touched.kept, ReadExtents(chunk, *entry, {begin, end}, may_load));
  for (const Extent& extent : touched.kept) {
    if (extent.end_block() > begin && extent.block < end) touched.extents.push_back(&extent);
  }
  return touched;
}

Result<Index::View> Index::Look(ChunkId chunk, uint64_t begin, uint64_t end, bool only_memory) const {
  std::shared_ptr<const ViewCache::View> whole = views_.Find(chunk);
  if (whole == nullptr) {
    const Source source = only_memory ? Source::kMemory : Source::kDisk;
    const uint64_t generation = views_.generation();
    CAIRN_ASSIGN_OR_RETURN(View view, LookInDb(chunk, begin, end, source));
    // A chunk that is written would be forgotten at once; one that is read once would not be asked for again.
    const bool sealed = view.entry && view.entry->state.sealed == view.entry->state.accepted.epoch;
    if (!sealed || !views_.WorthLoading(chunk)) return view;
    Result<View> all = LookInDb(chunk, 0, kAllBlocks, source, ViewCache::kMaxExtentsOfOne + 1);
    if (!all.ok() || !all->entry) return view;
    if (all->extents.size() > ViewCache::kMaxExtentsOfOne) {
      views_.TooLarge(chunk);
      return view;
    }
    whole = std::make_shared<ViewCache::View>(ViewCache::View{*all->entry, std::move(all->extents)});
    views_.Insert(chunk, whole, generation);
    return view;
  }
  View view;
  view.entry = whole->entry;
  auto extent = std::upper_bound(whole->extents.begin(), whole->extents.end(), begin,
                                 [](uint64_t block, const Extent& e) { return block < e.end_block(); });
  for (; extent != whole->extents.end() && extent->block < end; ++extent) view.extents.push_back(*extent);
  return view;
}

Result<Index::View> Index::LookInDb(ChunkId chunk, uint64_t begin, uint64_t end, Source source, size_t max_extents) const {
  // One iterator: entry and extents of the same moment.
  const std::string entry_key = keys::Entry(chunk);
  const std::string last_key = keys::WithNumber('c', chunk.value()) + 'y';
  const rocksdb::Slice upper_bound(last_key);
  rocksdb::ReadOptions read;
  read.iterate_upper_bound = &upper_bound;
  read.fill_cache = source != Source::kDiskOnce;
  if (source == Source::kMemory) {
    read.read_tier = rocksdb::kBlockCacheTier;
    read.background_purge_on_iterator_cleanup = true;  // or the last reader of a replaced file would unlink it
  }
  CAIRN_ASSIGN_OR_RETURN(const auto it, db_->Scan(keys::WithNumber('c', chunk.value()), read));
  View view;
  it->Seek(entry_key);
  if (it->Valid() && it->key().ToStringView() == entry_key) {
    view.entry = DecodeEntry(it->value().ToStringView());
    if (!view.entry) return Malformed("entry", chunk);
  }
  if (view.entry && begin < end && begin < view.entry->end_block) {
    // Extents are disjoint: of those that begin before `begin` only the last one can reach into the range.
    const std::string first = keys::ExtentAt(chunk, begin);
    it->Seek(first);
    if (!it->Valid() || it->key().ToStringView() != first) {
      it->SeekForPrev(first);
      if (it->Valid() && it->key().ToStringView() == entry_key) it->Next();
    }
    for (; it->Valid() && view.extents.size() < max_extents; it->Next()) {
      const uint64_t block = keys::BlockOf(it->key().ToStringView());
      if (block >= end) break;
      auto extent = DecodeExtent(block, it->value().ToStringView());
      if (!extent) return Malformed("extent", chunk);
      if (extent->end_block() > begin) view.extents.push_back(std::move(*extent));
    }
  }
  if (it->status().IsIncomplete()) return Status(StatusCode::kBusy, "the index has to be read from disk");
  if (!it->status().ok()) return FromRocks(it->status(), "read the index in " + options_.directory);
  return view;
}

Status Index::ForEach(ChunkId after, const std::function<bool(ChunkId, const ChunkEntry&)>& visit) const {
  rocksdb::ReadOptions once;
  once.fill_cache = false;  // what is in use stays there
  if (!after) once.readahead_size = kListingReadBytes;  // the others want only a page
  const std::string prefix = has_chunk_list_ ? "e" : "c";
  CAIRN_ASSIGN_OR_RETURN(const auto it, db_->Scan(prefix, once));
  // Over the extents to the next chunk.
  const auto behind = [&prefix](ChunkId chunk) { return keys::WithNumber(prefix[0], chunk.value()) + 'y'; };
  it->Seek(after ? behind(after) : prefix);
  while (it->Valid() && it->key().starts_with(prefix)) {
    const std::string_view key = it->key().ToStringView();
    const ChunkId chunk = keys::ChunkOf(key);
    if (has_chunk_list_ || keys::IsEntry(key)) {
      const auto entry = DecodeEntry(it->value().ToStringView());
      if (!entry) return Malformed("entry", chunk);
      if (!visit(chunk, *entry)) return Status::Ok();
    }
    has_chunk_list_ ? it->Next() : it->Seek(behind(chunk));
  }
  return FromRocks(it->status(), "read the index in " + options_.directory);
}

}  // namespace cairn::chunkserver
