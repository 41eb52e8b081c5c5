// What a recovery does to this machine's master. Each call can be repeated after a kill, and keeps every
// store.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <functional>
#include <string>

#include "cli/machine/changes.h"
#include "cli/recovery/recovery_plan.h"

namespace cairn::cli {

// Leaves the master stopped, with `key` and a single master's store. `note_done` is part of the last step.
Status PutStoreInPlace(MachineChanges& changes, RecoveryPlan::Method method, const RecoverySource& source,
                       const std::string& key, const std::function<Status()>& note_done);
// Returns when a master leads.
Status GoOnFromCopiedTails(MachineChanges& changes);

}  // namespace cairn::cli
