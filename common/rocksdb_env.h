// The machine's files for RocksDB, with calls that outlast a shortage (shortage.h). RocksDB itself takes no
// more writes after one failed `open` in a flush or compaction.
//
// Thread-safety: any thread.
#pragma once

#include <rocksdb/env.h>

namespace cairn {

// For `options.env`. It lives as long as the process.
rocksdb::Env* RetryingRocksdbEnv();

}  // namespace cairn
