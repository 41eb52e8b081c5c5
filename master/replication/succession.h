// Ends a term whose head lists witnesses. The ordinary election follows.
//
// Thread-safety: the thread that lets the witness observe the log.
#pragma once

#include <string>
#include <vector>

#include "master/replication/log_client.h"

namespace cairn::master {

// Appends this master's tail and resigns for the old leader, unless the head has changed. That leader's
// window must be over. `store` is this master's position. kFailedPrecondition: another master has to do it,
// and why. Other errors are etcd's.
Status EndTermFromTail(LogClient& client, const LogState& state, const proto::LogPosition& store);

// For an administrator who knows that the tails were copied after the leader's end, which no file shows.
// Lists the longest copies in the head in place of their originals, and returns their masters. These then end
// the term with all the usual checks. kFailedPrecondition: no copy will do. kBusy: the head has changed.
Result<std::vector<std::string>> ListCopiedTails(LogClient& client, const LogState& state);

}  // namespace cairn::master
