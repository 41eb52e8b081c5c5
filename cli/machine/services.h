// The settings, directories and units of this machine's master and chunkserver. Each call can be repeated.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cli/machine/changes.h"
#include "cli/machine/plan.h"

namespace cairn::cli {

// Restarts or reloads a unit that is not stopped, if `mark` is pending.
Status TellUnitIfPending(MachineChanges& changes, const std::string& verb, const std::string& unit,
                         const std::string& mark);
// Fails if master.conf is gone, or is the package's example again, as after a purge.
Status CheckMasterSettingsKept(MachineChanges& changes);
// Puts what set-up wrote back into such files, and renews etcd's certificate. Call it before the next three.
Status RestoreLostSettings(MachineChanges& changes);
// Units that are not enabled must normally wait for their turn (master_role.h).
Status StartMasterUnits(MachineChanges& changes, bool also_disabled);
// Restarts a master that runs with other settings, but starts none.
Status ConfigureMasterService(MachineChanges& changes, const MachinePlan& plan);
// `view` tells of the servers to which the disks belong.
Status SetUpChunkserver(MachineChanges& changes, const MachinePlan& plan, const proto::MachineView& view);
// One for each disk that can be read; 0 if it has no server yet.
std::vector<uint32_t> ServersOfDisks(const std::vector<std::string>& disks);

// Takes back the settings and the drop-in of a unit that has been stopped.
Status UnconfigureService(MachineChanges& changes, const std::string& unit, const std::string& file);
Status ReloadUnitsIfPending(MachineChanges& changes);
// With its parents, and through no links but root's.
Status CreateMachineDirectory(MachineChanges& changes, const std::string& path);

}  // namespace cairn::cli
