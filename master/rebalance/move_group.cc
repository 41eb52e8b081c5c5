#include "master/rebalance/move_group.h"

#include <algorithm>

#include "master/state/chunks/chunk_families.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/chunks/replica_sets.h"

namespace cairn::master {
namespace {

constexpr std::string_view kFamilyMovePrefix = "moving-family/";  // family:8 -> from:8 to:8 chunk:8...

}  // namespace

MoveGroup GroupLedBy(const MetaReader& reader, ChunkId chunk, const proto::ChunkRecord& record,
                     const proto::Policy& policy) {
  MoveGroup group{.chunks = {chunk}, .bytes = StoredBytesPerMember(record)};
  for (const ChunkId relative : ChunksOfFamily(reader, record.lineage().family())) {
    const auto other = relative == chunk ? std::nullopt : LoadChunk(reader, relative);
    if (!other || !std::is_permutation(other->members().begin(), other->members().end(),
                                       record.members().begin(), record.members().end()))
      continue;
    const auto its_policy = PolicyOfChunk(reader, *other);
    if (!its_policy.ok() || its_policy->SerializeAsString() != policy.SerializeAsString()) continue;
    if (relative < chunk) return {};
    group.chunks.push_back(relative);
    group.bytes += StoredBytesOf(reader, relative, *other);
    group.sealed = group.sealed && other->state() == proto::CHUNK_SEALED;
  }
  std::ranges::reverse(group.chunks);
  return group;
}

void SaveFamilyMove(MetaTxn* txn, const FamilyMove& move) {
  std::string value = keys::Key(uint64_t{move.from.value()}, uint64_t{move.to.value()});
  for (const ChunkId chunk : move.chunks) value += keys::Key(chunk.value());
  txn->Put(Family::kMeta, keys::Key(kFamilyMovePrefix, move.family), value);
}

void DropFamilyMove(MetaTxn* txn, uint64_t family) {
  txn->Delete(Family::kMeta, keys::Key(kFamilyMovePrefix, family));
}

std::vector<FamilyMove> FamilyMoves(const MetaReader& reader) {
  std::vector<FamilyMove> moves;
  for (auto it = reader.Scan(Family::kMeta, kFamilyMovePrefix, keys::After(kFamilyMovePrefix)); it->Valid();
       it->Next()) {
    const auto number = [&](size_t index) { return keys::NumberAt(it->value(), index * sizeof(uint64_t)); };
    moves.push_back(
        {keys::NumberAt(it->key(), kFamilyMovePrefix.size()), ServerId(number(0)), ServerId(number(1)), {}});
    for (size_t i = 2; i < it->value().size() / sizeof(uint64_t); ++i)
      moves.back().chunks.emplace_back(number(i));
  }
  return moves;
}

}  // namespace cairn::master
