// Tells from where blocks lie what replicas have in common.
//
// Thread-safety: any thread; it reads the disks' indexes.
#pragma once

#include "chunkserver/disks/disk_set.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::chunkserver {

// Compaction at the same time may make them seem to share less, never more.
Status MeasureSharing(const DiskSet& disks, const proto::SharingCommand& command, proto::Sharing* sharing);

}  // namespace cairn::chunkserver
