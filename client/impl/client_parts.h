// What a ClientImpl is built from. Client::Connect (connect.cc) supplies the production parts; tests supply a
// scripted master and files in memory.
//
// Thread-safety: a value.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "client/access/capability_cache.h"
#include "client/client.h"
#include "client/data/file_data.h"
#include "client/files/client_rules.h"
#include "client/io/server_directory.h"
#include "client/read/files_ahead.h"
#include "client/session/session.h"
#include "client/write/unsynced_writes.h"
#include "common/clock.h"
#include "common/service_rules.h"

namespace cairn::client {

struct ClientParts {
  ClientOptions options;
  std::string host_id;
  std::unique_ptr<MasterConnector> connector;
  // Called once, after the session began; `cluster_id` is known then.
  std::function<std::function<std::unique_ptr<FileData>(InodeId inode, uint64_t chunk_bytes)>(
      const std::string& cluster_id, MasterPort* master, int64_t write_timeout_ms)>
      make_data_path;
  ServerDirectory* servers = nullptr;       // kept up to date; outlives the client
  const DataCounters* counters = nullptr;   // for Stats
  FilesAhead* files_ahead = nullptr;        // may be null; outlives the client
  CapabilityCache* capabilities = nullptr;  // likewise
  UnsyncedWrites* unsynced = nullptr;       // likewise
  // Runs `work`, whose seals leave together at its end. Empty: they leave as they come.
  std::function<void(const std::function<void()>& work)> gather_seals;
  std::function<void(Sender)> send_held;  // what FileData::FlushThen left; may be empty
  // See SyncServers. Empty: there are none.
  std::function<Status(int64_t timeout_ms, SyncedServers* synced)> sync_servers;
  std::shared_ptr<void> keep_alive;  // outlives everything that make_data_path's files use
  CacheListener* listener = nullptr;
  const Clock* clock = SystemClock::Get();
  int64_t write_back_ms = 500;     // commits of closed files are gathered for so long
  size_t write_back_files = 32;    // in one request: so long others wait at the master
  int64_t lock_hold_back_ms = 20;  // the kernel's delay in telling of the end of an open file
  int64_t idle_lease_ms = 1'000;   // a write lease without open files is sealed and lowered after
  int64_t idle_chunk_ms = 1'000;   // a chunk of an open file is sealed after
  // A recalled write lease is kept for up to burst_us after its grant, while operations are at most
  // burst_gap_us apart.
  int64_t burst_us = 2'000;
  int64_t burst_gap_us = 100;
  ClientRules rules;
  ServiceRules service_rules;
};

// What Client::Connect uses. Only the simulator passes `rules`, and `fixed_lanes`, which are used at any
// rate.
Result<ClientParts> ProductionParts(const ClientOptions& options, const Clock* clock, ServiceRules rules = {},
                                    std::optional<unsigned> fixed_lanes = {});

}  // namespace cairn::client
