// The chunks that descend from one chunk by forks. A server stores their common blocks once, so they are
// kept together. Each that is not being deleted has a row in Family::kMeta:
//
//   "chunk-family/" family:8 chunk:8   -> the bytes that no older member has (8), once they were measured
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <vector>

#include "master/state/records.h"

namespace cairn::master {

// Ascending. None for family 0.
std::vector<ChunkId> ChunksOfFamily(const MetaReader& reader, uint64_t family);

// About what a replica takes on a server that has the chunk's older relatives.
uint64_t StoredBytesOf(const MetaReader& reader, ChunkId chunk, const proto::ChunkRecord& record);
// Writes nothing if it is known already, or the chunk has left the family.
void NoteStoredBytes(MetaTxn* txn, uint64_t family, ChunkId chunk, uint64_t bytes);

// Either record may be null.
void UpdateFamilyRow(MetaTxn* txn, ChunkId chunk, const proto::ChunkRecord* before,
                     const proto::ChunkRecord* after);

}  // namespace cairn::master
