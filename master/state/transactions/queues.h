// What the master knows of record files: the offsets of common/queue_attributes.h, and which files have
// consumers. In Family::kMeta, from feature level 7:
//
//   "queue/" inode:8 -> nothing
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "common/ids.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

// By name. An offset that cannot be read counts as 0, which holds trimming back.
std::map<std::string, uint64_t> ConsumersOf(const MetaReader& reader, InodeId inode);
uint64_t QueueStartOf(const MetaReader& reader, InodeId inode);
std::vector<InodeId> FilesWithConsumers(const MetaReader& reader, size_t limit);
// Call it after setting or deleting the extended attribute `name`.
void IndexConsumers(MetaTxn* txn, InodeId inode, std::string_view name);
// For a truncation: offsets beyond the new end would skip the records that come next.
void ClampQueueOffsets(MetaTxn* txn, InodeId inode, uint64_t size);

}  // namespace cairn::master
