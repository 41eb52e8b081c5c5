// Keeps the remaining time of trash entries when the master's clock jumps.
//
// Expiry times are wall-clock times, as every release reads them. After a jump they are all moved by the same
// amount, a page at a time, and nothing expires until that is done. The stored clock holds the sum of all
// jumps, and each entry the sum that its expiry includes. So the sweep survives restarts and further jumps,
// and leaves newer entries alone.
//
//   meta  "state/trash-clock"   seen:8 jumps:8 swept_jumps:8 next_inode:8   exists while the trash has
//   entries trash 'E' seconds:8 inode:8 jumps:8, or empty for swept_jumps
//
// Thread-safety: as the transaction.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "master/store/meta_txn.h"

namespace cairn::master {

// The wall clock when it was last recorded, in seconds since 1970; nullopt: it was not.
std::optional<int64_t> TrashClockSeen(const MetaReader& reader);
// Records the wall clock, and that it has just jumped by `jump_seconds` (0: it has not).
void RecordTrashClock(MetaTxn* txn, int64_t now_seconds, int64_t jump_seconds);
// Moves up to `limit` entries. True: all expiry times are right.
bool SweepTrashClock(MetaTxn* txn, size_t limit);

// The value for a new entry in the expiry list. Starts the clock if there is none.
std::string NewExpiryValue(MetaTxn* txn, int64_t now_seconds);
// The trash has become empty.
void DropTrashClock(MetaTxn* txn);

}  // namespace cairn::master
