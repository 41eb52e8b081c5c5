// Removing a snapshot's history, and what that would free. The previous snapshot inherits each kept value
// unless it has one of its own.
//
// Thread-safety: as the reader or context given.
#pragma once

#include <cstdint>
#include <string>

#include "master/state/context.h"
#include "master/state/history.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

// One slice, for a snapshot in SNAPSHOT_REMOVING. The last one deletes its record.
Status ApplyDropHistory(Context& c, const proto::DropHistory& op);
// The same for one kept value. `previous`: of PreviousSnapshot.
void HandOverKept(Context& c, const KeptKey& kept, uint64_t previous);

// The bytes, in one replica, of the chunks that only one snapshot refers to.
struct UniqueBytes {
  uint64_t bytes = 0;
  std::string cursor;
};
// Adds one slice to `count`, which begins empty. True: it is complete.
bool CountUniqueBytes(const MetaReader& reader, const proto::SnapshotRecord& snapshot, UniqueBytes* count);

}  // namespace cairn::master
