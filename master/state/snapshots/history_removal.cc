#include "master/state/snapshots/history_removal.h"

#include <algorithm>
#include <vector>

#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/origins.h"

namespace cairn::master {
namespace {

// id:8 -> the last index row that was removed. Without it each slice would step over all earlier deletions.
constexpr std::string_view kRemovalCursorPrefix = "snapshot/removal/";
constexpr size_t kKeptRemovedAtOnce = 128;

}  // namespace

std::vector<std::string> IndexRowsAfter(const MetaReader& reader, uint64_t snapshot,
                                        const std::string& cursor, size_t limit) {
  const std::string prefix = keys::Key(kKeptIndexPrefix, snapshot);
  std::vector<std::string> rows;
  for (auto it = reader.Scan(Family::kMeta, cursor.starts_with(prefix) ? cursor + '\0' : prefix,
                             keys::After(prefix));
       it->Valid() && rows.size() < limit; it->Next())
    rows.emplace_back(it->key());
  return rows;
}

// What the previous snapshot reads for the key.
std::optional<KeptValue> KeptForPrevious(const MetaReader& reader, const KeptKey& kept, uint64_t previous) {
  return previous == 0 ? std::nullopt : FirstKept(reader, kept.family, kept.key, previous);
}

void HandOverKept(Context& c, const KeptKey& kept, uint64_t previous) {
  const auto own = LoadKept(c.txn(), kept);
  const auto earlier = KeptForPrevious(c.txn(), kept, previous);
  DeleteKept(&c.txn(), kept);
  if (!own) return;
  const ChunkId chunk(kept.family == Family::kInodeChunks && own->value ? keys::NumberAt(*own->value, 0) : 0);
  if (earlier && earlier->snapshot == kept.snapshot) {
    PutKept(&c.txn(), {kept.family, kept.key, previous}, own->value);
    if (chunk) MoveKeptRef(c, chunk, kept.inode(), kept.snapshot, previous);
    return;
  }
  if (chunk) DropKeptRef(c, chunk, kept.inode(), kept.snapshot);
  if (proto::InodeRecord record;
      kept.family == Family::kInodes && own->value && record.ParseFromString(*own->value))
    ForgetOriginIfUnused(&c.txn(), kept.inode(), record);
  // Otherwise an old snapshot would collect a row for every file that came and went after it.
  if (earlier && !earlier->value && !ValueAtSnapshot(c.txn(), kept.family, kept.key, earlier->snapshot + 1))
    DeleteKept(&c.txn(), {kept.family, kept.key, earlier->snapshot});
}

Status ApplyDropHistory(Context& c, const proto::DropHistory& op) {
  const auto snapshot = SnapshotById(c.txn(), op.volume(), op.snapshot());
  if (!snapshot) return Status::Ok();
  if (snapshot->state() != proto::SNAPSHOT_REMOVING)
    return {StatusCode::kFailedPrecondition,
            "snapshot " + std::to_string(op.snapshot()) + " is not being removed"};
  const uint64_t previous = PreviousSnapshot(c.txn(), op.volume(), op.snapshot());
  const std::string cursor_key = keys::Key(kRemovalCursorPrefix, op.snapshot());
  const std::vector<std::string> rows = IndexRowsAfter(
      c.txn(), op.snapshot(), c.txn().Get(Family::kMeta, cursor_key).value_or(""), kKeptRemovedAtOnce);
  for (const std::string& row : rows) {
    if (const auto kept = KeptKey::OfIndexRow(row)) HandOverKept(c, *kept, previous);
  }
  if (rows.size() == kKeptRemovedAtOnce) {
    c.txn().Put(Family::kMeta, cursor_key, rows.back());
  } else {
    c.txn().Delete(Family::kMeta, cursor_key);
    DeleteSnapshot(&c.txn(), *snapshot);
  }
  return Status::Ok();
}

}  // namespace cairn::master
