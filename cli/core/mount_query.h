// Questions to the process behind a mount on this machine.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "common/status.h"

namespace cairn::cli {

inline constexpr int kMountAnswerMs = 2'000;

// The status, in JSON, of the mount that has this device. kUnavailable: its process is gone; kTimeout: it
// does not answer.
Result<std::string> AskMount(const std::string& device);
// The masters that it has learned of, separated by commas. Empty with a single master, or without an answer.
std::string MastersKnownToMount(const std::string& device);

}  // namespace cairn::cli
