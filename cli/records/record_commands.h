// `cairn record append` and `cairn record read`.
//
// Thread-safety: the main thread.
#pragma once

#include "cli/core/context.h"

namespace cairn::cli {

void RegisterRecordCommands(CLI::App& app, Context& context);

}  // namespace cairn::cli
