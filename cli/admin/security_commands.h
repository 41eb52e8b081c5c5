// `cairn security`, `cairn token`, `cairn identity list|revoke` and `cairn volume grant`.
//
// Thread-safety: one thread.
#pragma once

#include "cli/core/context.h"

namespace cairn::cli {

// Precondition: `app` has the group "volume".
void RegisterSecurityCommands(CLI::App& app, Context& context);

}  // namespace cairn::cli
