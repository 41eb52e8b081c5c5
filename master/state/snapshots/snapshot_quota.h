// What a volume may keep beside its files. Its snapshots have a limit, and so has its trash.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <vector>

#include "master/state/records.h"

namespace cairn::master {

struct SnapshotQuota {
  uint64_t bytes = 0;   // 0: no limit
  bool chosen = false;  // otherwise it follows from the volume's quota, and does not bind administrators
};
SnapshotQuota SnapshotQuotaOf(const MetaReader& reader, uint64_t volume);

// What only the volume's snapshots held at the last count.
uint64_t LoadSnapshotBytes(const MetaReader& reader, uint64_t volume);
void SaveSnapshotBytes(MetaTxn* txn, uint64_t volume, uint64_t bytes);

void AddToVolumeTrash(MetaTxn* txn, InodeId inode, const proto::TrashRecord& trash);
void TakeFromVolumeTrash(MetaTxn* txn, InodeId inode, const proto::TrashRecord& trash);
std::vector<uint64_t> VolumesWithTrash(const MetaReader& reader);
// The oldest entries that have to go for the trash to fit; at most `limit`.
std::vector<InodeId> TrashBeyondQuota(const MetaReader& reader, uint64_t volume, size_t limit);

}  // namespace cairn::master
