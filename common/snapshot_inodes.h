// The inode numbers under which clients see snapshots (master/state/shown_ids.h).
//
// Thread-safety: pure functions.
#pragma once

#include "common/ids.h"

namespace cairn {

inline constexpr uint64_t kSnapshotInodeBit = uint64_t{1} << 63;

// True for a `.snapshots` directory and everything below it.
constexpr bool IsSnapshotInode(InodeId inode) { return (inode.value() & kSnapshotInodeBit) != 0; }

}  // namespace cairn
