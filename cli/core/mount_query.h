// Questions to the process behind a mount on this machine.
//
// Thread-safety: any thread.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "fuse/control/ask_mount.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {

using fuse::AskMount;
using fuse::kMountAnswerMs;

// Does not touch the path, which may be on a mount that hangs.
Result<fuse::MountInfo> CairnMountAbove(const std::string& path);
// From the answer to AskMount.
std::vector<std::string> MountWarnings(const nlohmann::json& status);
// The masters that it has learned of, separated by commas. Empty with a single master, or without an answer.
std::string MastersKnownToMount(const std::string& device);

}  // namespace cairn::cli
