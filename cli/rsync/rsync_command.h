// `cairn rsync`, the incremental copy.
//
// Thread-safety: the main thread.
#pragma once

#include "cli/core/context.h"

namespace cairn::cli {

void RegisterRsyncCommand(CLI::App& app, Context& context);

}  // namespace cairn::cli
