// The latest snapshot restores, and which forks they took back. Chunk ids grow with time, so a restore takes
// back those of its volume from the snapshot's first free id up to its own.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include "master/state/records.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::master {

using SlotTest = std::function<bool(uint64_t index)>;
using PastRestore = proto::SnapshotRestores::Restore;

proto::SnapshotRestores PastRestores(const MetaReader& reader);
// False if it is known, or too old to be kept.
bool AddPastRestore(MetaTxn* txn, const PastRestore& restore);

// Whether the fork was part of its volume just before the id `until` was given out.
bool ForkStands(const proto::SnapshotRestores& restores, uint64_t volume, ChunkId fork, uint64_t until);
// How far a file of restored metadata can follow its forks. That ends at a forgotten restore to a snapshot in
// which the file differs from the backup in a slot without a fork: later forks build on other bytes.
// `adoption` is as in forgotten_by.
uint64_t EndOfFollowedForks(const MetaReader& reader, const proto::SnapshotRestores& restores, InodeId file,
                            uint64_t adoption, const SlotTest& has_fork);

}  // namespace cairn::master
