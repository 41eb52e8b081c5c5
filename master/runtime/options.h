// What can be set at the master (main.cc has the flags).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "common/service_rules.h"

namespace cairn::metrics {
class Registry;
}

namespace cairn::master {

struct SecurityOptions {
  bool secure = false;          // a new cluster starts enforced
  std::string key_file;         // the cluster key; created when an authority needs it
  std::string shared_key_file;  // read if there is no key_file; never written
  std::string ca_certificate;   // the operator's, in PEM, for a new authority; empty: one is generated
  std::string ca_key;
  int64_t certificate_lifetime_seconds = int64_t{90} * 24 * 3600;
};

struct CoreOptions {
  int64_t session_lease_ms = 10'000;
  int64_t courtesy_ms = 3'600'000;      // after that, a silent client keeps what nobody else needs; 0: nothing
  int64_t write_timeout_ms = 10'000;    // below the quorum, before an error
  int64_t delete_grace_ms = 2'000;      // between a durable delete and its erasure
  int64_t command_timeout_ms = 10'000;  // for one command to a chunkserver (not a sync)
  int64_t sync_timeout_ms = 600'000;    // for one sync
  int64_t repair_grace_ms = 30'000;
  int64_t server_silence_ms = 5'000;
  int64_t lower_writer_after_ms = 5'000;  // an open chunk with a dropped member: recall of its write lease
  uint32_t heartbeat_ms = 1'000;
  int64_t metadata_sync_ms = 50;
  bool metadata_sync_always = false;
  bool root_squash = false;
  uint32_t squash_uid = 65534;
  uint32_t squash_gid = 65534;
  size_t max_sessions = 10'000;
  size_t max_sessions_per_host = 1'000;
  size_t max_write_leases_per_session = 100'000;
  uint64_t queue_room_bytes = uint64_t{1} << 30;  // that must be free for a mount to queue new files
  size_t max_requests_per_session = 4'096;
  size_t max_read_leases_per_session = 100'000;
  size_t lease_budget = 2'000'000;         // read leases of all sessions
  std::optional<size_t> max_repairs_per_server;  // none: by the number of disks (repair/copy_slots.h)
  std::optional<size_t> max_repairs;             // likewise
  uint64_t min_chunks_for_health_mark = 10'000;  // a new leader checks fewer within seconds (health/health_mark.h)
  size_t comparison_threads = 0;           // read the records for replica comparisons; 0: the core thread does
  size_t metadata_copies = 0;              // chunkservers that keep one
  bool copy_thread = false;                // reads the store for those; otherwise the core thread does
  size_t copy_piece_bytes = 4u << 20;      // before compression; the simulator's stores are smaller
  size_t repair_queue_capacity = 100'000;
  size_t max_unknown_replicas = 100;       // of one server in an hour; more are erased only when an operator approves
  uint64_t repair_bytes_per_second = 0;    // per sync; 0: no limit
  uint64_t min_free_bytes = 256ull << 20;  // of the master's disk: below this mutations get kNoSpace
  int64_t clock_skew_warning_ms = 2'000;
  int delete_ahead_after = 3;            // unlinks in a row before tombstones are prepared for the next ones
  SecurityOptions security;
  uint64_t min_coded_bytes = 1 << 20;  // the simulator's chunks are smaller
  uint32_t slice_chunks = 256;         // of one file in one step; the simulator's files are smaller
  ServiceRules rules;                    // the simulator breaks one at a time
  // Of the machine: while it is the same, the end of the log cannot have been lost. Empty: not known.
  std::string boot_id;
  std::string version;                   // of this program, for people
  std::string build;                     // the same with the commit
  metrics::Registry* metrics = nullptr;  // where requests are counted; none: they are not
};

}  // namespace cairn::master
