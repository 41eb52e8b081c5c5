// Removing a snapshot's history. The previous snapshot inherits each kept value
// unless it has one of its own.
//
// Thread-safety: as the reader or context given.
#pragma once

#include <cstdint>
#include <string>

#include "master/state/context.h"
#include "master/state/snapshots/history.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

// One slice, for a snapshot in SNAPSHOT_REMOVING. The last one deletes its record.
Status ApplyDropHistory(Context& c, const proto::DropHistory& op);
// The same for one kept value. `previous`: of PreviousSnapshot.
void HandOverKept(Context& c, const KeptKey& kept, uint64_t previous);

// The snapshot's rows in the index of kept values, behind `cursor`.
std::vector<std::string> IndexRowsAfter(const MetaReader& reader, uint64_t snapshot,
                                        const std::string& cursor, size_t limit);
// What the previous snapshot reads for the key.
std::optional<KeptValue> KeptForPrevious(const MetaReader& reader, const KeptKey& kept, uint64_t previous);

}  // namespace cairn::master
