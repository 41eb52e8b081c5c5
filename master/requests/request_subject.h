// The inode that tells which volume a request is about.
//
// Thread-safety: as the reader.
#pragma once

#include <cstdint>

#include "master/sessions/inode_access.h"
#include "master/sessions/lease_table.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class MetaReader;

// The inode whose volume pays for a request. 0 for what must never wait: requests that a client needs in
// order to write back or return a lease, and locks, whose order matters.
uint64_t PayingInode(const InodeAccess& access, const proto::Request& request);

// The inode at whose VolumeGate a request waits. None for the way through "/" to another volume.
InodeId GatedInode(const MetaReader& meta, const proto::Request& request);
LeaseMode LeaseAskedFor(const proto::Request& request);

}  // namespace cairn::master
