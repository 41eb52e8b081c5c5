// An empty master that was given a cluster's key by hand, and starts before that cluster has moved to etcd,
// founds a second cluster there. That one gives way if it never had a file or a chunkserver:
//
//   1. The first cluster's master finds the other's log, and writes a claim with the id of its key.
//   2. The other's leader sees a claim with its own key, and resigns.
//   3. Instead of campaigning, one of its masters closes the log for the claimant. Its store has the whole
//   log
//      by then, and the closing compares the head, so nothing was committed that it has not seen.
//   4. The claimant founds its log. The other masters move their stores aside, and join as empty ones.
//
// Thread-safety: core thread only.
#pragma once

#include <optional>

#include "master/replication/admission.h"

namespace cairn::master {

// Step 1, for a master that stays out of `state`. Does nothing unless its store is a single master's.
Status ClaimLog(LogClient& client, const StoreFacts& store, const LogState& state);
// The claim to which the log `log_id` of this store must give way, if any.
std::optional<proto::LogClaim> ClaimToHonour(LogClient& client, const MetaStore& store, uint64_t log_id);
// Step 3. Nothing happens if `state` is out of date.
Status GiveWay(LogClient& client, const LogState& state, const proto::LogClaim& claim);
// Whether this store is of a cluster that has given way, and holds nothing.
bool HasGivenWay(const MetaStore& store, const LogState& state);

}  // namespace cairn::master
