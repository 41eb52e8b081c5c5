#include "master/state/chunks/chunk_refs.h"

#include <optional>

#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/adoption.h"
#include "master/state/chunks/clones.h"
#include "master/state/queries.h"
#include "master/state/snapshots/history.h"

namespace cairn::master {
namespace {

std::string CrossedChunkKey(ChunkId chunk) { return keys::Key(kCrossedChunkPrefix, chunk); }

ChunkRef LiveRefOf(const MetaReader& reader, InodeId inode) {
  const auto file = InodeRecordOf(reader, inode);
  return {.inode = inode, .volume = file ? file->volume() : 0};
}

std::vector<ChunkRef> RefRows(const MetaReader& reader, ChunkId chunk, size_t limit) {
  std::vector<ChunkRef> refs;
  const std::string prefix = keys::Key(kChunkRefPrefix, chunk);
  for (auto it = reader.Scan(Family::kMeta, prefix, keys::After(prefix)); it->Valid(); it->Next()) {
    refs.push_back({.inode = InodeId(keys::NumberAt(it->key(), prefix.size() + 8)),
                    .snapshot = keys::NumberAt(it->key(), prefix.size()),
                    .volume = keys::NumberAt(it->value(), 0)});
    if (refs.size() >= limit) break;
  }
  return refs;
}

void PutRefRow(Context& c, ChunkId chunk, const ChunkRef& ref) {
  c.txn().Put(Family::kMeta, ChunkRefKey(chunk, ref.inode, ref.snapshot), keys::Key(ref.volume));
}

// Returns the row's volume.
std::optional<uint64_t> TakeRefRow(Context& c, ChunkId chunk, InodeId inode, uint64_t snapshot) {
  const std::string key = ChunkRefKey(chunk, inode, snapshot);
  const auto row = c.txn().Get(Family::kMeta, key);
  if (!row) return std::nullopt;
  c.txn().Delete(Family::kMeta, key);
  return keys::NumberAt(*row, 0);
}

void AddChunkRef(Context& c, ChunkId chunk, const proto::ChunkRecord& record, const ChunkRef& ref) {
  if (!record.shared()) PutRefRow(c, chunk, LiveRefOf(c.txn(), InodeId(record.inode())));
  const std::vector<ChunkRef> other = RefRows(c.txn(), chunk, 1);
  if (!other.empty() && other.front().volume != ref.volume)
    c.txn().Put(Family::kMeta, CrossedChunkKey(chunk), "");
  PutRefRow(c, chunk, ref);
  SettleRefs(c, chunk, ref.volume);
}

// Returns the bytes that the chunk had allocated in the file.
uint64_t LeaveSlot(Context& c, ChunkId chunk, ChunkRef ref, uint64_t index, uint64_t kept_for) {
  const auto record = LoadChunk(c.txn(), chunk);
  if (!record || !BelongsTo(*record, ref.inode, index)) return 0;  // fsck names it
  if (record->writer_lease() != 0 && kept_for == 0) {
    DeleteChunk(c, chunk, *record, /*deleted_by_quorum=*/false);  // as by a truncation
    c.ChangeCounters(0, -1, +1, 0);
    return AllocatedBytes(*record);
  }
  if (record->shared()) c.txn().Delete(Family::kMeta, ChunkRefKey(chunk, ref.inode, 0));
  ref.snapshot = kept_for;
  if (kept_for != 0) PutRefRow(c, chunk, ref);
  SettleRefs(c, chunk, ref.volume);
  return AllocatedBytes(*record);
}

}  // namespace

std::string ChunkRefKey(ChunkId chunk, InodeId inode, uint64_t snapshot) {
  return keys::Key(kChunkRefPrefix, chunk, snapshot, inode);
}

std::vector<ChunkRef> RefsOfChunk(const MetaReader& reader, ChunkId chunk, const proto::ChunkRecord& record,
                                  size_t limit) {
  if (record.shared()) return RefRows(reader, chunk, limit);
  return {LiveRefOf(reader, InodeId(record.inode()))};
}

bool HasChunkRef(const MetaReader& reader, ChunkId chunk, InodeId inode, uint64_t snapshot) {
  return reader.Get(Family::kMeta, ChunkRefKey(chunk, inode, snapshot)).has_value();
}

ChunkId ChunkOfRef(const MetaReader& reader, const ChunkRef& ref, uint64_t index) {
  if (ref.snapshot == 0)
    return InodeExists(reader, ref.inode) ? ChunkAtIndex(reader, ref.inode, index).value_or(ChunkId{})
                                          : ChunkId{};
  const auto kept =
      LoadKept(reader, {Family::kInodeChunks, keys::InodeChunk(ref.inode, index), ref.snapshot});
  return kept && kept->value ? ChunkId(keys::NumberAt(*kept->value, 0)) : ChunkId{};
}

bool IsReleased(const MetaReader& reader, ChunkId chunk) {
  return reader.Get(Family::kMeta, keys::Key(kReleasedPrefix, chunk)).has_value();
}

std::vector<ChunkId> ReleasedChunks(const MetaReader& reader, ChunkId after, size_t limit) {
  std::vector<ChunkId> chunks;
  auto it = reader.Scan(Family::kMeta, keys::Key(kReleasedPrefix, after, '\0'), keys::After(kReleasedPrefix));
  for (; it->Valid() && chunks.size() < limit; it->Next())
    chunks.emplace_back(keys::NumberAt(it->key(), kReleasedPrefix.size()));
  return chunks;
}

bool IsFrozen(const MetaReader& reader, const proto::ChunkRecord& record) {
  return record.shared() || KeepingSnapshotOfSlot(reader, InodeId(record.inode()), record.index()) != 0;
}

std::vector<ChunkId> ChunksOnlyOf(const MetaReader& reader, InodeId inode,
                                  const std::vector<ChunkAt>& slots) {
  std::vector<ChunkId> chunks;
  for (const ChunkAt& at : slots) {
    const auto record = LoadChunk(reader, at.chunk);
    if (record && BelongsTo(*record, inode, at.index) && !IsFrozen(reader, *record))
      chunks.push_back(at.chunk);
  }
  return chunks;
}

int64_t ReplaceSlot(Context& c, InodeId inode, uint64_t index, ChunkId chunk) {
  const ChunkId old = ChunkAtIndex(c.txn(), inode, index).value_or(ChunkId{});
  if (old == chunk) return 0;
  CloseSlotToAdoption(&c.txn(), inode, index);
  const std::string key = keys::InodeChunk(inode, index);
  const ChunkRef ref = LiveRefOf(c.txn(), inode);
  const uint64_t kept_for = old ? KeepingSnapshotOfSlot(c.txn(), inode, index) : 0;
  const auto freed = static_cast<int64_t>(old ? LeaveSlot(c, old, ref, index, kept_for) : 0);
  if (!chunk) {
    c.txn().Delete(Family::kInodeChunks, key);
    return -freed;
  }
  c.txn().Put(Family::kInodeChunks, key, keys::Chunk(chunk));
  const auto record = LoadChunk(c.txn(), chunk);
  if (!record) return -freed;  // reading there fails, as it does where the id came from
  if (record->shared() || record->inode() != inode.value()) AddChunkRef(c, chunk, *record, ref);
  return static_cast<int64_t>(AllocatedBytes(*record)) - freed;
}

void MoveKeptRef(Context& c, ChunkId chunk, InodeId inode, uint64_t from, uint64_t to) {
  if (const auto volume = TakeRefRow(c, chunk, inode, from)) PutRefRow(c, chunk, {inode, to, *volume});
}

void DropKeptRef(Context& c, ChunkId chunk, InodeId inode, uint64_t snapshot) {
  if (const auto volume = TakeRefRow(c, chunk, inode, snapshot)) SettleRefs(c, chunk, *volume);
}

void SettleRefs(Context& c, ChunkId chunk, uint64_t volume) {
  const auto before = LoadChunk(c.txn(), chunk);
  if (!before || before->state() == proto::CHUNK_DELETING) return;
  const std::vector<ChunkRef> refs = RefRows(c.txn(), chunk, 2);
  proto::ChunkRecord record = *before;
  const bool crossed = c.txn().Get(Family::kMeta, CrossedChunkKey(chunk)).has_value();
  record.set_shared(crossed || refs.size() != 1 || refs.front().snapshot != 0);
  record.set_shared_id(record.shared() ? chunk.value() : 0);
  if (refs.empty()) {
    if (crossed) c.txn().Delete(Family::kMeta, CrossedChunkKey(chunk));
    c.txn().Put(Family::kMeta, keys::Key(kReleasedPrefix, chunk), keys::Key(volume));
    c.effects().chunks_released.push_back(chunk);
  } else {
    record.set_inode(refs.front().inode.value());
    if (before->shared() && IsReleased(c.txn(), chunk))
      c.txn().Delete(Family::kMeta, keys::Key(kReleasedPrefix, chunk));
    // The strongest policy may have come or gone.
    if (LoadCounters(c.txn()).policies() > 1) c.effects().chunks_configured.push_back(chunk);
  }
  if (!record.shared()) {
    c.txn().Delete(Family::kMeta, ChunkRefKey(chunk, refs.front().inode, 0));
    c.effects().sole_owners.push_back(refs.front().inode);
  }
  if (record.shared() != before->shared() || record.inode() != before->inode())
    UpdateChunk(c, chunk, &*before, record);
}

}  // namespace cairn::master
