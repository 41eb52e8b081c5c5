// Keeps set-up from waiting for Cairn itself. systemd looks into every mount point of fstab when it reloads,
// and a mount may wait for its cluster for ever.
//
// Thread-safety: one thread. Calls block, for some seconds at most.
#pragma once

#include "cli/machine/changes.h"

namespace cairn::cli {

// Whether systemd can reload now. A command gives hanging mounts time to find the master, and then detaches
// them; the timer leaves them alone.
Result<bool> ClearWayForReload(MachineChanges& changes);
// Those of fstab that do not answer now. Their open files stay with them.
Status DetachHangingMounts(MachineChanges& changes);

}  // namespace cairn::cli
