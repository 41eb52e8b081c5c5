// The chunks that the rebalancer moves as one: the members of a family with the same servers and policy.
// Moving one of them alone would free next to nothing, and take the room of a whole chunk.
//
// Thread-safety: as the reader.
#pragma once

#include <optional>
#include <vector>

#include "master/state/records.h"

namespace cairn::master {

struct MoveGroup {
  // The newest first, which a writer may open at any time. Empty: an older chunk leads the group.
  std::vector<ChunkId> chunks;
  uint64_t bytes = 0;
  bool sealed = true;  // all of them
};

MoveGroup GroupLedBy(const MetaReader& reader, ChunkId chunk, const proto::ChunkRecord& record,
                     const proto::Policy& policy);

// A group on its way. It is on record until its last chunk has followed, so that a new leader completes it.
struct FamilyMove {
  uint64_t family;
  ServerId from;
  ServerId to;
  std::vector<ChunkId> chunks;
};
void SaveFamilyMove(MetaTxn* txn, const FamilyMove& move);
void DropFamilyMove(MetaTxn* txn, uint64_t family);
std::vector<FamilyMove> FamilyMoves(const MetaReader& reader);

}  // namespace cairn::master
