// The inode numbers under which clients see snapshots (master/state/snapshots/shown_ids.h).
//
// Thread-safety: pure functions.
#pragma once

#include "common/ids.h"

namespace cairn {

inline constexpr uint64_t kSnapshotInodeBit = uint64_t{1} << 63;

// True for a `.snapshots` directory and everything below it.
constexpr bool IsSnapshotInode(InodeId inode) { return (inode.value() & kSnapshotInodeBit) != 0; }

inline constexpr uint64_t kSnapshotsDirectoryBits = uint64_t{0xff} << 56;
// The numbers of existing snapshots differ modulo this.
inline constexpr uint64_t kShortInodeSpan = uint64_t{1} << 51;

// The number that stat shows. It is below 2^53, so that programs may hold it in a double, and above those
// of live files.
constexpr uint64_t StatInode(uint64_t inode) {
  constexpr uint64_t kFirst = 3 * kShortInodeSpan;
  constexpr uint64_t kVolumeSpan = uint64_t{1} << 48;
  if (inode < kSnapshotInodeBit) return inode;
  return inode < kSnapshotsDirectoryBits ? kFirst + inode % kShortInodeSpan
                                         : kFirst - kVolumeSpan + inode % kVolumeSpan;
}

}  // namespace cairn
