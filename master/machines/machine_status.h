// What `cairn machine list` and `cairn status` say about machines.
//
// Thread-safety: core thread only, except CountMachineWarnings.
#pragma once

#include <cstddef>

#include "proto/cairn/admin.pb.h"
#include "proto/cairn/security.pb.h"

namespace cairn::master {

class MachineRegistry;
class ServerRegistry;

void ListMachines(const MachineRegistry& machines, const ServerRegistry& servers,
                  const proto::MasterGroupStatus& group, proto::SecurityResponse* response);
// A client's problem is only a note, so that a tenant cannot make `cairn status --check` fail.
void AddMachineFindings(const MachineRegistry& machines, const proto::MasterGroupStatus& group,
                        proto::StatusResponse* status);
size_t CountMachineWarnings(const proto::StatusResponse& status);

}  // namespace cairn::master
