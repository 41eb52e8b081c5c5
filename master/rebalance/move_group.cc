#include "master/rebalance/move_group.h"

#include <algorithm>

#include "master/state/chunks/chunk_families.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"

namespace cairn::master {

MoveGroup GroupLedBy(const MetaReader& reader, ChunkId chunk, const proto::ChunkRecord& record,
                     const proto::Policy& policy) {
  MoveGroup group{.chunks = {chunk}, .bytes = BytesPerMember(record)};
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

}  // namespace cairn::master
