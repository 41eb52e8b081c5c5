// What is wrong with servers and policies, in the sentences of `cairn status`. A reason makes the cluster
// unhealthy, a warning needs attention soon, and a note describes a layout that may be intended.
//
// Thread-safety: pure functions.
#pragma once

#include "master/servers/server_registry.h"
#include "master/sessions/session_registry.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

// Unreachable addresses, hung disks and shared storage. `status` lists the servers already.
void AddServerFindings(const ServerRegistry& servers, const SessionRegistry& sessions,
                       proto::StatusResponse* status);

// From `status->policies()`, which begins with the root's.
void AddPolicyFindings(proto::StatusResponse* status);

}  // namespace cairn::master
