// Chooses the standby that a handover goes to.
//
// Thread-safety: any thread but the core's; it blocks while it connects to standbys.
#pragma once

#include <string>

#include "master/replication/replicator.h"
#include "master/service/leadership.h"
#include "proto/cairn/masters.pb.h"

namespace cairn::master {

// `wanted` is empty for any standby. kFailedPrecondition says why it cannot take over.
Result<std::string> FitSuccessor(const MasterContext& context, Replicator& replicator,
                                 const proto::MasterGroupStatus& group,
                                 const proto::HandoverRequest& request);

}  // namespace cairn::master
