// Keeps a machine that is set up in step with its cluster, and takes it out again.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include "cli/machine/changes.h"

namespace cairn::cli {

Status SyncMachine(MachineChanges& changes);
Status LeaveCluster(MachineChanges& changes, bool force);

// Syncs until no step is due or awaited, also through a failover. Afterwards the machine may have been
// undone.
Status SettleMachine(MachineChanges& changes);
// Keeps all data. Removes the cluster key only after kRemovedMark.
Status UndoMachine(MachineChanges& changes);
Status WriteMasterAddresses(MachineChanges& changes);

enum class Patience : uint8_t { kOneFailover, kUntilTimeout };
Result<proto::MachineView> AskClusterPatiently(MachineChanges& changes, const proto::MachineState& as,
                                               const proto::MachineRequest& request, Patience patience);

}  // namespace cairn::cli
