// `cairn machine move`: gives this machine another address, or tells it of the masters' new ones
// (docs/design/addresses.md). It can be repeated after a kill.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <string>
#include <vector>

#include "cli/machine/changes.h"

namespace cairn::cli {

struct MachineMove {
  std::string host;  // empty: the recorded one if the machine still has it, or else by its routes
  std::vector<std::string> masters;  // host:port, as they are now; empty: some known address still answers
};

Status MoveMachine(MachineChanges& changes, const MachineMove& move);
// Until a move is finished, the registry and etcd may disagree about this machine, so sync must not act.
Status CheckNoMoveIsPending(const MachineChanges& changes);

// Stores the masters' addresses in all of the machine's identities for its cluster, a gateway's included.
// Running mounts and daemons look there when no master answers.
Status TellIdentitiesOfMasters(MachineChanges& changes);

}  // namespace cairn::cli
