// The other end of mount_status.h, for the CLI and for a remount.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "common/status.h"

namespace cairn::fuse {

inline constexpr int kMountAnswerMs = 2'000;

// The status, in JSON, of the mount that has this device. kUnavailable: its process is gone; kTimeout: it
// does not answer.
Result<std::string> AskMount(const std::string& device);

}  // namespace cairn::fuse
