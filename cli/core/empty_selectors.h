// Selectors are the flags that choose a cluster or narrow a command. An empty one, usually an unset shell
// variable, falls back to the default cluster or to everything.
//
// `--NAME=` is refused. `--NAME ""` is how released scripts ask for the default, so it only draws a warning,
// unless the command would then destroy data that the command line does not name.
//
// Thread-safety: one thread.
#pragma once

#include "cli/core/command_names.h"
#include "cli/core/context.h"

namespace cairn::cli {

// Call it after UnmarkEmptyValues and before parsing, which then throws CLI::ValidationError for a refusal.
void GuardEmptySelectors(CLI::App& app, const NamedCommand& named, Context& context);

}  // namespace cairn::cli
