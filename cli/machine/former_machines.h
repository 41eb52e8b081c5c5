// The machines that a recovered or adopted master finds in its registry, and how they come back
// (docs/design/machines.md).
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <string>
#include <vector>

#include "cli/core/context.h"
#include "cli/machine/changes.h"

namespace cairn::cli {

struct RejoinLine {
  std::string name;
  std::string token;
  std::string command;
};

// A line for every other server, which works both on the machine itself and on a replacement. A chunkserver
// that is up needs none.
Result<std::vector<RejoinLine>> InviteFormerServers(const Context& context, MachineChanges& changes);
// Under a new name, this machine's disks still belong to its predecessor. `view` is the answer to its ENROL.
Status RemoveFormerOwnersOfDisks(const Context& context, MachineChanges& changes,
                                 const proto::MachineView& view);

// Whether this machine's master followed a log, or served a store, that the cluster has given up.
Result<bool> IsSupersededMaster(const proto::MachineState& state, const proto::MachineView& view);
// Makes it a master's machine that has yet to get the metadata, and finishes kSupersededMark.
Status RetireSupersededMaster(MachineChanges& changes);

}  // namespace cairn::cli
