// Reads a few records of a store or a backup without changing a file, so it also works on a read-only medium
// and beside the store's master.
//
// Thread-safety: any thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "master/store/meta_store.h"

namespace cairn::master {

struct PeekedStore {
  std::unique_ptr<MetaStore> records;  // in memory
  Status log;                          // kCorrupt: it ends before what was synced
};

// Copies the keys of family kMeta that begin with one of `prefixes`. Errors: as OpenRocksdbStore.
Result<PeekedStore> PeekIntoRocksdbStore(const std::string& directory,
                                         const std::vector<std::string>& prefixes);

}  // namespace cairn::master
