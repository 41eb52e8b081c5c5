// The inodes that differ between two states of a volume, as `cairn snapshot diff` and `send` need them.
// Access times do not count.
//
// Thread-safety: as the reader, which has real inode numbers.
#pragma once

#include <cstdint>

#include "master/state/snapshots/history.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::master {

// One page, which may be empty. kNotFound unless both snapshots are ready.
Result<proto::ChangesResult> ListChanges(const MetaReader& live, uint64_t volume,
                                         const proto::ChangesRequest& request);

}  // namespace cairn::master
