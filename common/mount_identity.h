// Tells whether a file system has stayed mounted, and so has kept the writes that a crashed process did not
// sync. One that was shut down and mounted again has lost them, under the same boot id.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "common/status.h"

namespace cairn {

// One word for the file system that holds `directory`, to be compared only within one boot. It changes when
// the file system is mounted anew, and is the same through every bind mount and in every namespace. Where
// the kernel cannot show that, it changes more often, and a warning is logged.
Result<std::string> MountIdentity(const std::string& directory);

}  // namespace cairn
