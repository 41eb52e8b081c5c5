// Serves a MachineRequest. What waits for the name service or for etcd happens here, and the rest on the core
// thread (machines/machine_requests.h).
//
// Thread-safety: any thread but the core thread. It blocks.
#pragma once

#include "master/service/leadership.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::master {

Result<proto::MachineView> ServeMachineCall(MasterContext& context, Leadership& leadership,
                                            const proto::MachineRequest& request);

}  // namespace cairn::master
