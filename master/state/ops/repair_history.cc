// Repairs of the values kept for snapshots.
#include <string>

#include "master/state/chunks/chunk_refs.h"
#include "master/state/ops/repair.h"
#include "master/state/snapshots/history_removal.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/origins.h"

namespace cairn::master {

Result<std::string> RepairHistory(Context& c, std::string_view kind, std::string_view row) {
  const KeptKey kept =
      *(row.starts_with(kKeptIndexPrefix) ? KeptKey::OfIndexRow(row) : KeptKey::OfValueRow(row));
  if (kind == "stray-history") {
    const auto record = AnyRecordOf(c.txn(), kept.inode());
    HandOverKept(c, kept, record ? PreviousSnapshot(c.txn(), record->volume(), kept.snapshot) : 0);
    return std::string("it is now kept only if an older snapshot needs it");
  }
  if (kind == "missing-history-index") {
    c.txn().Put(Family::kMeta, kept.IndexRow(), "");
    return std::string("the change is listed again");
  }
  if (kind == "missing-reference") {
    const ChunkId chunk(keys::NumberAt(*LoadKept(c.txn(), kept)->value, 0));
    const uint64_t volume = SnapshotOfAnyVolume(c.txn(), kept.snapshot)->volume();
    const proto::ChunkRecord record = *LoadChunk(c.txn(), chunk);
    if (record.writer_lease() != 0)
      return NotRepairable("the chunk is being written, so the snapshot has changed: remove it");
    // An unshared chunk's owner needs a row too.
    std::vector<ChunkRef> refs = RefsOfChunk(c.txn(), chunk, record, 1);
    refs.push_back({kept.inode(), kept.snapshot, volume});
    for (const ChunkRef& ref : refs)
      c.txn().Put(Family::kMeta, ChunkRefKey(chunk, ref.inode, ref.snapshot), keys::Key(ref.volume));
    SettleRefs(c, chunk, volume);
    return std::string("the chunk lists the snapshot again");
  }
  return NotRepairable(
      "this snapshot and older ones may show the file wrongly: remove them, or restore the metadata from a "
      "backup");
}

}  // namespace cairn::master
