// What a volume stores about its mirrors (docs/design/snapshots.md). The root volume has the id 0.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <cstdint>
#include <string_view>

#include "master/store/meta_txn.h"
#include "proto/cairn/mirrors.pb.h"

namespace cairn::master {

// One point read.
bool IsReadOnlyVolume(const MetaReader& reader, uint64_t volume);
void SetReadOnlyVolume(MetaTxn* txn, uint64_t volume, bool read_only);

// Empty if there is none.
proto::MirrorRecord LoadMirrors(const MetaReader& reader, uint64_t volume);
void SaveMirrors(MetaTxn* txn, uint64_t volume, const proto::MirrorRecord& record);
// Whether one of the volume's mirrors takes and removes snapshots with such a name.
bool IsMirrorSnapshot(const MetaReader& reader, uint64_t volume, std::string_view name);
// For a volume that is removed.
void DeleteMirrors(MetaTxn* txn, uint64_t volume);

}  // namespace cairn::master
