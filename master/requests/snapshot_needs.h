// The rights that a SnapshotRequest needs (docs/operations/snapshots.md). One without a rule here is refused.
//
// Thread-safety: core thread only.
#pragma once

#include "master/sessions/inode_access.h"

namespace cairn::master {

// Precondition: the request's credentials are those that count.
Status CheckSnapshotNeeds(const InodeAccess& access, const proto::Request& envelope);

}  // namespace cairn::master
