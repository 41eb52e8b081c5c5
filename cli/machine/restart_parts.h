// A machine's side of `cairn machine restart`: finds which of its daemons and mounts are outdated, and
// restarts them. A process is outdated if its program was replaced, or its configuration changed, after it
// started. Nothing is recorded, so an order can be repeated.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include "cli/machine/changes.h"

namespace cairn::cli {

// A failure is in the answer's `problem`.
proto::RestartAnswer FollowRestartOrder(MachineChanges& changes, const proto::RestartOrder& order);

}  // namespace cairn::cli
