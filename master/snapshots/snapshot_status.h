// Snapshots and mirrors as `cairn status`, the metrics and the console show them.
//
// Thread-safety: as the reader.
#pragma once

#include <cstdint>

#include "master/state/snapshots/history_count.h"
#include "master/store/meta_store.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

// Without the figures about snapshots.
proto::VolumeSnapshots DescribeMirrors(const MetaReader& meta, uint64_t volume, int64_t now_seconds);
// With warnings about schedules and mirrors. `status` lists the volumes already.
void AddSnapshotStatus(const MetaReader& meta, int64_t now_seconds, proto::StatusResponse* status);
// `space` may be null.
proto::SnapshotsResponse DescribeSnapshots(const MetaReader& meta, uint64_t volume,
                                           const SnapshotSpace* space);

}  // namespace cairn::master
