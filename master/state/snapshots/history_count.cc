#include "master/state/snapshots/history_count.h"

#include <algorithm>

#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/keys.h"
#include "master/state/snapshots/history_removal.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {

HistoryCount::HistoryCount(const MetaReader& reader, uint64_t volume) : reader_(reader), volume_(volume) {
  uint64_t previous = 0;
  for (const proto::SnapshotRecord& snapshot : SnapshotsOf(reader, volume)) {
    previous_[snapshot.id()] = previous;
    if (snapshot.state() != proto::SNAPSHOT_REMOVING) previous = snapshot.id();
  }
}

bool HistoryCount::Step() {
  constexpr size_t kKeptCountedAtOnce = 128;
  const auto next = previous_.lower_bound(snapshot_);
  if (next == previous_.end()) return false;
  const std::vector<std::string> rows = IndexRowsAfter(reader_, next->first, cursor_, kKeptCountedAtOnce);
  for (const std::string& row : rows) {
    if (const auto kept = KeptKey::OfIndexRow(row)) Count(*kept);
    cursor_ = row;
  }
  if (rows.size() < kKeptCountedAtOnce) snapshot_ = next->first + 1;
  return true;
}

void HistoryCount::Count(const KeptKey& kept) {
  const auto row = LoadKept(reader_, kept);
  if (!row || !row->value) return;  // an absence goes with a key that is counted elsewhere
  space_.bytes += kept.ValueRow().size() + kept.IndexRow().size() + row->value->size();
  if (kept.family != Family::kInodeChunks) return;
  const ChunkId chunk(keys::NumberAt(*row->value, 0));
  const auto record = LoadChunk(reader_, chunk);
  if (!record) return;
  if (record->lineage().family() != 0) {
    families_.insert(record->lineage().family());
  } else if (const Holding holding = HoldingOf(chunk, *record);
             holding.counts && holding.first.ValueRow() == kept.ValueRow()) {
    space_.bytes += AllocatedBytes(*record);
    space_.unique_bytes[holding.only_by] += AllocatedBytes(*record);
  }
}

HistoryCount::Holding HistoryCount::HoldingOf(ChunkId chunk, const proto::ChunkRecord& record) const {
  constexpr size_t kMostRefsCounted = 64;
  std::vector<ChunkRef> refs = RefsOfChunk(reader_, chunk, record, kMostRefsCounted);
  if (refs.empty() || refs.front().snapshot == 0) return {};
  if (std::ranges::count(refs, volume_, &ChunkRef::volume) == 0) refs = RefsOfChunk(reader_, chunk, record);
  const auto own = std::ranges::find(refs, volume_, &ChunkRef::volume);
  if (own == refs.end()) return {};
  const auto slot_of = [&](const ChunkRef& ref) {
    return KeptKey{Family::kInodeChunks, keys::InodeChunk(ref.inode, record.index()), ref.snapshot};
  };
  const auto previous = previous_.find(own->snapshot);
  const auto stays = [&](const ChunkRef& ref) {
    if (ref.snapshot != own->snapshot || previous == previous_.end()) return true;
    const auto earlier = KeptForPrevious(reader_, slot_of(ref), previous->second);
    return earlier && earlier->snapshot == ref.snapshot;
  };
  const bool sole = refs.size() < kMostRefsCounted && std::ranges::none_of(refs, stays);
  return {.counts = true, .only_by = sole ? own->snapshot : 0, .first = slot_of(*own)};
}

}  // namespace cairn::master
