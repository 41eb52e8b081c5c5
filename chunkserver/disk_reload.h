// Brings the disks of a running server in line with its configuration.
//
// Thread-safety: the thread that starts and stops the server.
#pragma once

#include "chunkserver/server.h"

namespace cairn::chunkserver {

// `wanted` has paths and tags only; `open` adds the store, or the error. What cannot be done is left as it
// is.
void ReloadDisks(ChunkServer& server, std::vector<Disk> wanted, const std::function<void(Disk*)>& open);

}  // namespace cairn::chunkserver
