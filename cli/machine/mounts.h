// The mounts that set-up keeps in fstab. Each call can be repeated.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <string>

#include "cli/machine/changes.h"

namespace cairn::cli {

// Adds `mount_point`, unless it is empty, and starts all.
Status SetUpMounts(MachineChanges& changes, const std::string& mount_point, bool write_behind);
// For the next boot. Running mounts learn of masters by themselves.
Status WriteMastersToFstab(MachineChanges& changes);
// Tries all, and fails if one is busy.
Status StopMounts(MachineChanges& changes);
Status RemoveMountsFromFstab(MachineChanges& changes);

}  // namespace cairn::cli
