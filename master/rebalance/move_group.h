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

}  // namespace cairn::master
