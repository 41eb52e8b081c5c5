// `cairn transaction`, `swap` and `version-of`.
//
// Thread-safety: the command's thread only.
#pragma once

#include "cli/core/context.h"

namespace cairn::cli {

void RegisterTransactionCommands(CLI::App& app, Context& context);

}  // namespace cairn::cli
