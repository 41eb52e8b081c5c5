// What a store has on disk. The store's other classes are built on it, and keep the members that they use.
//
// Thread-safety: as each member. The pointers are constant once the log has been replayed.
#pragma once

#include <memory>

#include "chunkserver/store/disk_space.h"
#include "chunkserver/store/index.h"
#include "chunkserver/store/segment_log.h"
#include "chunkserver/store/store_directory.h"

namespace cairn::chunkserver {

struct StoreFiles {
  explicit StoreFiles(const StoreOptions& options) : directory(options) {}

  StoreDirectory directory;
  DiskSpace space{directory};
  std::unique_ptr<SegmentLog> log;
  std::unique_ptr<Index> index;
};

}  // namespace cairn::chunkserver
