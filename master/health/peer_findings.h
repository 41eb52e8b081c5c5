// What the chunkservers' probes (chunkserver/control/peer_prober.h) and registrations say about the network.
//
// Thread-safety: pure functions.
#pragma once

#include <string>

#include "master/servers/server_registry.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

// For so long after a peer's return, reports about it may still be of its absence.
inline constexpr int64_t kPeerReportAgeNanos = 8'000'000'000;

// Partitions between chunkservers, and cloned chunkservers.
void AddPeerFindings(const ServerRegistry& servers, int64_t now_ns, proto::StatusResponse* status);

// Which chunkservers cannot reach this master, and what to do; empty if none says so.
std::string WhoCannotReach(const ServerRegistry& servers, const std::string& name,
                           const std::string& address);

}  // namespace cairn::master
