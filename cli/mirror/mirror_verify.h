// `cairn mirror verify`: compares the newest snapshot that both ends have.
//
// Thread-safety: the main thread.
#pragma once

#include "cli/mirror/mirror_pass.h"

namespace cairn::cli {

// Differences set the exit code, and are no error.
Status VerifyMirror(Context& context, const MirrorAddresses& addresses, const MirrorOptions& options);

}  // namespace cairn::cli
