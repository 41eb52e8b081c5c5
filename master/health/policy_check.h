// The part of `cairn fsck` that lists chunks below their policy.
//
// Thread-safety: core thread only; `done` runs there, too.
#pragma once

#include <functional>

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class Core;

// One page. A replica that lags behind a writer is normal and catches up, so the check waits for such chunks,
// ten seconds at most over all its pages.
void CheckChunkPolicies(Core& core, const proto::FsckPolicyRequest& request,
                        std::function<void(proto::FsckPolicyResponse)> done);

}  // namespace cairn::master
