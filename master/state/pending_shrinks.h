// Truncations within a chunk that the master has logged and that its replicas may not have yet. If the writer vanishes, those with a number
// above what recovery finds still count, and the others must not count again: what was written behind them may be synced.
#pragma once

#include <cstdint>

#include "common/ids.h"

namespace cairn::proto {
class ChunkRecord;
}

namespace cairn::master {

// The holder of `lease` will cut the chunk to `length` bytes with its mutation `seq` (0: it did not tell, and it counts as never applied).
void AddShrink(proto::ChunkRecord* record, Epoch lease, uint64_t length, uint64_t seq);

// Of a chunk that has `length` bytes after mutation `seq`: how many are part of the file.
uint64_t LengthInFile(const proto::ChunkRecord& record, uint64_t seq, uint64_t length);

// For a sealed chunk whose writer will send nothing more. What is still to be cut off, the next writer's first mutation cuts.
void SettleShrinks(proto::ChunkRecord* record);
// The same, if they were told under another lease than `lease`, whose holder is about to give the numbers out anew, or counted from a
// seal that was given up.
void AdoptShrinks(proto::ChunkRecord* record, Epoch lease);

void ClearShrinks(proto::ChunkRecord* record);

}  // namespace cairn::master
