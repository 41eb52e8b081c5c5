// `cairn machine invite`, `list` and `remove`, which work on the master's registry from any machine.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <string>
#include <vector>

#include "cli/core/context.h"
#include "proto/cairn/security.pb.h"

namespace cairn::cli {

void RegisterMachineRegistryCommands(CLI::App& machine, Context& context);

// Sets the action and the operator. The caller sets `machine.roles`, and perhaps `uses`. `force` is for
// `cairn machine init` alone: the machine that uses the token is the one on which the single master runs, and
// it replaces that master's former machine in the registry.
Result<proto::SecurityResponse> InviteMachine(const Context& context, const std::vector<std::string>& masters,
                                              proto::SecurityRequest request);
// The line to run on the invited machine, with a placeholder for a chunkserver's disk.
std::string MachineJoinCommand(const std::string& token, const proto::MachineRoles& roles);

}  // namespace cairn::cli
