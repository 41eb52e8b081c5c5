// The data of a fork: fills the shadow of a started sync from another chunk of the same server. Holes stay
// holes. Checksums are seeded with the chunk id, so each block is verified and gets a new one.
//
// Thread-safety: may be called from any thread; it blocks.
#pragma once

#include <functional>

#include "chunkserver/disks/disk_set.h"

namespace cairn::chunkserver {

struct LocalSource {
  ChunkId chunk;
  Stamp stamp;
};

// `advance` is called before each piece, and ends the copy by returning an error.
Status CopyLocally(DiskSet& disks, const LocalSource& source, ChunkId target, uint64_t length,
                   const std::function<Status()>& advance);

}  // namespace cairn::chunkserver
