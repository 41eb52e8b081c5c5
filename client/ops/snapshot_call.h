// Carries a SnapshotRequest to the master. The master recalls whatever the request makes stale here.
//
// Thread-safety: as MasterCalls.
#pragma once

#include "client/client.h"
#include "client/files/master_calls.h"

namespace cairn::client {

// As Client::SnapshotCall.
Status SendSnapshotRequest(MasterCalls& master, const Caller& caller, const proto::SnapshotRequest& request,
                           proto::SnapshotReply* reply);

}  // namespace cairn::client
