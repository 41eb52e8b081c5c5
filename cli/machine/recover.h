// `cairn machine recover`: gathers the facts, lets cli/recovery/recovery_plan.h decide, asks, puts the store
// in place, and adopts its master (docs/design/machines.md).
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "cli/core/context.h"
#include "cli/machine/changes.h"
#include "cli/machine/plan.h"

namespace cairn::cli {

// Paths are absolute and normal.
struct RecoverFlags {
  std::string key_file;
  std::string source;
  std::vector<std::string> stopped;
  bool yes = false;
};

struct Recovery {
  nlohmann::json report;      // RecoveryJson of the plan
  bool adopted = false;       // this machine runs the only master now
  bool kept_address = false;  // the other machines know its address as a master's
  bool had_rival = false;     // it was stopped because another master served too
};

// An error's message may have several lines. A repeat goes on where this ended, until ForgetRecovery.
Result<Recovery> RecoverCluster(Context& context, MachineChanges& changes, MachinePlan plan,
                                const RecoverFlags& flags);
Status ForgetRecovery();

}  // namespace cairn::cli
