// `cairn machine restart` (docs/design/machines.md).
//
// Thread-safety: one thread.
#pragma once

#include "cli/core/context.h"

namespace CLI {
class App;
}

namespace cairn::cli {

void RegisterMachineRestart(CLI::App& machine, Context& context);

}  // namespace cairn::cli
