// Ends a term whose head lists witnesses. The ordinary election follows.
//
// Thread-safety: the thread that lets the witness observe the log.
#pragma once

#include "master/replication/log_client.h"

namespace cairn::master {

// Appends this master's tail and resigns for the old leader, unless the head has changed. That leader's
// window must be over. `store` is this master's position. kFailedPrecondition: another master has to do it,
// and why. Other errors are etcd's.
Status EndTermFromTail(LogClient& client, const LogState& state, const proto::LogPosition& store);

}  // namespace cairn::master
