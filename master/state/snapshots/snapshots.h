// The records of snapshots (docs/design/snapshots.md). A snapshot's life:
//
//   AddSnapshot (pending) -> SaveSnapshot (ready) -> SaveSnapshot (removing) -> LogCommand.drop_history,
//   repeated
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "common/ids.h"
#include "master/store/meta_txn.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

inline constexpr std::string_view kSnapshotRecordPrefix =
    "snapshot/record/";  // volume:8 id:8 -> SnapshotRecord

constexpr InodeId RootOfVolume(uint64_t volume) { return volume == 0 ? kRootInode : InodeId(volume); }

// These include snapshots in every state. Lists are by volume, then oldest first.
std::optional<proto::SnapshotRecord> SnapshotById(const MetaReader& reader, uint64_t volume, uint64_t id);
std::optional<proto::SnapshotRecord> SnapshotOfAnyVolume(const MetaReader& reader, uint64_t id);
std::vector<proto::SnapshotRecord> SnapshotsOf(const MetaReader& reader, uint64_t volume);
std::vector<proto::SnapshotRecord> AllSnapshots(const MetaReader& reader);

// These leave out the snapshots that are being removed. 0: there is none.
std::optional<proto::SnapshotRecord> SnapshotByName(const MetaReader& reader, uint64_t volume,
                                                    std::string_view name);
uint64_t PreviousSnapshot(const MetaReader& reader, uint64_t volume, uint64_t id);
uint64_t NewestSnapshot(const MetaReader& reader, uint64_t volume);  // one point read
bool AnyVolumeHasSnapshots(const MetaReader& reader);                // likewise

// NewestSnapshot, then the later ones, which are being removed and whose history it inherits. One point read.
std::vector<uint64_t> SnapshotsFromNewest(const MetaReader& reader, uint64_t volume);

// Takes a snapshot of the transaction's present state, and returns the record with its id. The caller has
// checked the name, the limits and the feature level, and no chunk of the volume is open.
proto::SnapshotRecord AddSnapshot(MetaTxn* txn, proto::SnapshotRecord record);
// Stores a changed record. There is no way back from SNAPSHOT_REMOVING, which thaws chunks at once: it must
// be durable before a writer can open one.
void SaveSnapshot(MetaTxn* txn, const proto::SnapshotRecord& record);
// Precondition: it has no history left.
void DeleteSnapshot(MetaTxn* txn, const proto::SnapshotRecord& record);

}  // namespace cairn::master
