// The directories that set-up gives to the daemons, and what they hold already.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cli/core/system.h"

namespace cairn::cli {

struct FoundDisk {
  HeldDirectory directory;
  std::string cluster;  // empty, and server 0, until its chunkserver has registered
  uint32_t server = 0;
  bool blank = false;  // no chunkserver has opened it
};

// Fails unless the directory is empty or a chunkserver's.
Result<FoundDisk> InspectDisk(const std::string& path);
// Whether a unit that runs as the user cairn could write there, once it owns the directory. `path` need not
// exist.
Status CheckServiceCanUse(const std::string& path);
// The items of a list in chunkserver.conf.
Result<std::vector<std::string>> ChunkserverList(const std::string& key, bool example_counts);

}  // namespace cairn::cli
