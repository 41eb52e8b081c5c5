// Makes clients drop what they cached about a snapshot that has appeared or gone.
//
// Thread-safety: core thread only.
#pragma once

#include "master/runtime/operation.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

class LeaseBroker;
class LeaseTable;
class MetaReader;

// Call right before the command that makes the snapshot ready, or a ready one removed, and run that command
// in the same step. False: recalls are under way, and `waiter` will be woken.
bool RecallSnapshotViews(const MetaReader& meta, const LeaseTable& leases, LeaseBroker& broker,
                         const proto::SnapshotRecord& snapshot, OperationId waiter);

}  // namespace cairn::master
