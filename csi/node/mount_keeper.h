// Runs the node's cairn-mount, and restarts it into the release that the node plugin has brought.
//
// Thread-safety: one thread.
#pragma once

#include <string>
#include <vector>

#include "common/daemon.h"
#include "csi/node/programs.h"

namespace cairn::csi {

// Returns when the mount has ended. After a request to stop, that is once no pod has a bind of it.
Status KeepMount(const Programs& programs, const std::string& mountpoint, std::vector<std::string> arguments,
                 const Daemon& daemon);

}  // namespace cairn::csi
