// Digests of single blocks. Versions in snapshots differ by scattered writes, for each of which a copy by
// ranges would send sixteen blocks.
//
// Thread-safety: any thread.
#pragma once

#include "chunkserver/disks/disk_set.h"

namespace cairn::chunkserver {

// One for each block up to the replica's end. A zero stamp means any.
Result<std::vector<wire::Digest>> BlockDigests(const DiskSet& disks, const wire::DigestsRequest& request);
// The runs of blocks in `range` whose digests differ, or are missing on either side.
std::vector<wire::DataRange> DifferingBlocks(wire::DataRange range, const std::vector<wire::Digest>& own,
                                             const std::vector<wire::Digest>& theirs);

}  // namespace cairn::chunkserver
