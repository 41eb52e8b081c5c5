// Commands for upgrades and for recovery from accidents.
//
// Thread-safety: the main thread.
#pragma once

#include "cli/core/context.h"

namespace cairn::cli {

// feature-level, and `changes` below `master`.
void RegisterMetadataCommands(CLI::App& app, CLI::App& master, Context& context);
void RegisterQuarantineCommands(CLI::App& app, Context& context);
void RegisterLossCommands(CLI::App& app, Context& context);

}  // namespace cairn::cli
