// Explains why a daemon may not use its own files: on a new system its user has another uid than on the old
// disks, or root has made them.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "common/status.h"

namespace cairn {

bool IsPermissionError(const Status& status);
// Names another user's file above, at or below `path` that is in this process's way, and the command that
// cures it. Empty if there is none. It walks the tree, so call it only after a failure.
std::string ExplainWrongOwner(const std::string& path);

}  // namespace cairn
