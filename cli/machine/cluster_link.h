// A machine's requests to the leader, which it recognises by the fingerprint of the cluster's authority.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <string>

#include "common/identity/store.h"
#include "common/status.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::cli {

// Adds the machine's secret. Names and addresses in the answer have been checked, so they can go into files.
// kUnavailable: no master leads or answers. kNotFound: the cluster does not know this machine.
Result<proto::MachineView> AskCluster(const proto::MachineState& state, proto::MachineRequest request);
// The same, but of this machine's master alone.
Result<proto::MachineView> AskOwnMaster(const proto::MachineState& state, proto::MachineRequest request);
// Whether asking again may help.
bool ClusterIsAway(const Status& status);
// Where the machine keeps its identity of this role.
std::string MachineIdentityDirectory(const proto::MachineState& state, proto::Role role);
// Its name, masters and authority, if it is whole. Follows no links, since a daemon may own the directory.
Result<identity::Identity> ReadMachineIdentity(const proto::MachineState& state, proto::Role role);

}  // namespace cairn::cli
