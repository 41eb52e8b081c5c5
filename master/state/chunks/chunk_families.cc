#include "master/state/chunks/chunk_families.h"

#include <algorithm>

#include "master/state/keys.h"

namespace cairn::master {
namespace {

constexpr std::string_view kChunkFamilyPrefix = "chunk-family/";

uint64_t ListedFamily(const proto::ChunkRecord* record) {
  return record == nullptr || record->state() == proto::CHUNK_DELETING ? 0 : record->lineage().family();
}

// The next younger member may have all the blocks that this one was counted for.
void LeaveFamily(MetaTxn* txn, uint64_t family, ChunkId chunk, const proto::ChunkRecord& record) {
  const uint64_t bytes = StoredBytesOf(*txn, chunk, record);
  txn->Delete(Family::kMeta, keys::Key(kChunkFamilyPrefix, family, chunk));
  const std::vector<ChunkId> members = ChunksOfFamily(*txn, family);
  const auto next = std::ranges::upper_bound(members, chunk);
  if (const auto heir = next == members.end() ? std::nullopt : LoadChunk(*txn, *next))
    NoteStoredBytes(txn, family, *next, StoredBytesOf(*txn, *next, *heir) + bytes);
}

}  // namespace

std::vector<ChunkId> ChunksOfFamily(const MetaReader& reader, uint64_t family) {
  std::vector<ChunkId> chunks;
  if (family == 0) return chunks;
  const std::string prefix = keys::Key(kChunkFamilyPrefix, family);
  for (auto it = reader.Scan(Family::kMeta, prefix, keys::After(prefix)); it->Valid(); it->Next())
    chunks.emplace_back(keys::NumberAt(it->key(), prefix.size()));
  return chunks;
}

uint64_t StoredBytesOf(const MetaReader& reader, ChunkId chunk, const proto::ChunkRecord& record) {
  const uint64_t family = record.lineage().family();
  const auto row =
      family == 0 ? std::nullopt : reader.Get(Family::kMeta, keys::Key(kChunkFamilyPrefix, family, chunk));
  return row && !row->empty() ? std::min(keys::NumberAt(*row, 0), record.length()) : record.length();
}

void NoteStoredBytes(MetaTxn* txn, uint64_t family, ChunkId chunk, uint64_t bytes) {
  const std::string key = keys::Key(kChunkFamilyPrefix, family, chunk);
  if (const auto row = txn->Get(Family::kMeta, key); row && *row != keys::Key(bytes))
    txn->Put(Family::kMeta, key, keys::Key(bytes));
}

void UpdateFamilyRow(MetaTxn* txn, ChunkId chunk, const proto::ChunkRecord* before,
                     const proto::ChunkRecord* after) {
  const uint64_t left = ListedFamily(before);
  const uint64_t joined = ListedFamily(after);
  if (left == joined) return;
  if (left != 0) LeaveFamily(txn, left, chunk, *before);
  if (joined != 0) txn->Put(Family::kMeta, keys::Key(kChunkFamilyPrefix, joined, chunk), "");
}

}  // namespace cairn::master
