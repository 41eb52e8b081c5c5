// What the master says about a policy for a directory, before or after `cairn policy set`.
//
// Thread-safety: one thread.
#pragma once

#include "cli/core/context.h"
#include "cli/files/location.h"

namespace cairn::cli {

// Prints what setting `own` would mean. The exit code is 1 if the servers cannot meet it.
Status ShowPolicyPreview(Context& context, const Location& location, InodeId directory,
                         const client::Policy& own);

// Warns if the servers cannot meet a policy that was just set. Silent when the master cannot tell.
void WarnOfUnmetPolicy(Context& context, const Location& location, InodeId directory,
                       const client::Policy& own);

}  // namespace cairn::cli
