// The command line of `cairn machine`.
//
// Thread-safety: one thread.
#pragma once

#include "cli/core/context.h"

namespace cairn::cli {

void RegisterMachineCommands(CLI::App& app, Context& context);

}  // namespace cairn::cli
