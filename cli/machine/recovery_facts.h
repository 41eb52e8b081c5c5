// Finds out what is left of a cluster, from one of its machines or from a new system. Changes nothing.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <string>
#include <vector>

#include "cli/machine/changes.h"
#include "cli/machine/plan.h"
#include "cli/recovery/recovery_plan.h"

namespace cairn::cli {

// The key's digits, from `file` or else from this machine.
Result<std::string> ReadRecoveryKey(const MachineChanges& changes, const std::string& file);

struct RecoveryQuestion {
  std::string key;
  std::string source;  // --from
  std::vector<std::string> stopped;
  bool resumed = false;
  bool had_rival = false;  // another master has served since this machine's store was put in place
};
// `plan` has the machine's name and address.
Result<RecoveryFacts> GatherRecoveryFacts(MachineChanges& changes, const MachinePlan& plan,
                                          const RecoveryQuestion& question);

}  // namespace cairn::cli
