// What the probes of chunkservers and clients, and registrations, say about the network.
//
// Thread-safety: pure functions.
#pragma once

#include <string>

#include "master/servers/server_registry.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class SessionRegistry;

// For so long after a peer's return, reports about it may still be of its absence.
inline constexpr int64_t kPeerReportAgeNanos = 8'000'000'000;

// Partitions between chunkservers, and cloned chunkservers.
void AddPeerFindings(const ServerRegistry& servers, int64_t now_ns, proto::StatusResponse* status);

// Clients whose clocks differ from the master's by more than `limit_ms`.
void AddClockFindings(const SessionRegistry& sessions, int64_t limit_ms, proto::StatusResponse* status);

// Which chunkservers cannot reach this master, and what to do; empty if none says so.
std::string WhoCannotReach(const ServerRegistry& servers, const std::string& name,
                           const std::string& address);
// The same for clients. Any tenant can say so, therefore it is only a warning and stops no handover.
std::string ClientsThatCannotReach(const SessionRegistry& sessions, const std::string& address);

}  // namespace cairn::master
