// `cairn mirror run`: repeats passes, and reconnects after a failure.
//
// Thread-safety: the main thread.
#pragma once

#include "cli/mirror/mirror_pass.h"

namespace cairn::cli {

// With an interval, it ends only on a signal or if it is promptly refused before its first success.
Status RunMirror(Context& context, const MirrorAddresses& addresses, MirrorOptions options);

}  // namespace cairn::cli
