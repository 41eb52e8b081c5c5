// A machine's identities and its copy of the cluster key. Each call can be repeated.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include "cli/machine/changes.h"

namespace cairn::cli {

// Gets those that are missing. Needs a recent ENROL.
Status FetchMachineIdentities(MachineChanges& changes);
// Moves identities aside that came from an enrolment or from another certificate authority.
Status RetireMachineIdentities(MachineChanges& changes);
// Moves the metadata and keys of a stopped master aside, so that it seeds itself.
Status RetireMasterData(MachineChanges& changes);
// The same for its store and tail alone, if it stays in its cluster.
Status RetireMasterStore(MachineChanges& changes);
// Only for a machine whose cluster goes on without it.
Status RemoveClusterKey(MachineChanges& changes);
// As the master has marked it; empty if there is no readable mark.
std::string ClusterOfMasterDirectory();
// The file from which the master reads it.
Result<std::string> ClusterKeyOfMachine(const MachineChanges& changes);

}  // namespace cairn::cli
