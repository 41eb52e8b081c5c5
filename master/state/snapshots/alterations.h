// Where snapshots have changed since they were taken, which an accepted loss or a metadata restore can cause.
// An altered snapshot gets a new guid. A copy with a former guid differs from it only in the chunks recorded
// here, so a stream that carries those in full can still build on that copy.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "common/ids.h"
#include "master/store/meta_txn.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

// A key and value of Family::kMeta. Store both kinds in the batch that changes the guid.
using AlterationRow = std::pair<std::string, std::string>;
AlterationRow AlteredChunkRow(const MetaReader& reader, uint64_t volume, InodeId inode, uint64_t index);
AlterationRow NewGuidRow(const MetaReader& reader, const proto::SnapshotRecord& snapshot,
                         const std::string& new_guid);

// The first and the latest few. Empty if the snapshot is unaltered, or an alteration went unrecorded.
std::vector<std::string> FormerGuids(const MetaReader& reader, const proto::SnapshotRecord& snapshot);
// Ascending. Includes those of the volume's other snapshots.
std::vector<InodeId> AlteredInodes(const MetaReader& reader, uint64_t volume, InodeId after, size_t limit);
// The ascending indexes of the file's chunks that may have been altered in the snapshot.
std::vector<uint64_t> AlteredSlots(const MetaReader& reader, uint64_t volume, uint64_t snapshot,
                                   InodeId inode, size_t limit);

// Call after the snapshot's record was deleted.
void DropAlterations(MetaTxn* txn, const proto::SnapshotRecord& deleted);

}  // namespace cairn::master
