// `cairn machine init` and `join`: check, enrol, configure, start, and wait (docs/design/machines.md).
//
// Thread-safety: one thread. Calls block.
#pragma once

#include "cli/core/context.h"
#include "cli/machine/changes.h"
#include "cli/machine/plan.h"
#include "proto/cairn/identity.pb.h"

namespace cairn::cli {

// `flags` has no roles yet. An error's message may have several lines.
Status InitMachine(const Context& context, MachineChanges& changes, const MachinePlan& flags);
// Only its checks. Returns the plan with the name, address and roles that the machine would get.
Result<MachinePlan> CheckMachineForInit(const Context& context, MachineChanges& changes,
                                        const MachinePlan& flags);
// A machine that has joined already may pass a token without a secret or roles.
Status JoinMachine(MachineChanges& changes, const MachinePlan& flags, const proto::JoinToken& token);

}  // namespace cairn::cli
