// Settings and counters of the data path.
//
// Thread-safety: options are plain values; counters may be used from any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "common/net/compression_counters.h"
#include "common/service_rules.h"

namespace cairn::client {

// Counters of the data path, summed over all files of a client.
struct DataCounters {
  std::atomic<uint64_t> requests{0};    // frames sent to chunkservers
  std::atomic<uint64_t> bytes_read{0};  // asked for by callers
  std::atomic<uint64_t> bytes_written{0};
  std::atomic<uint64_t> mutations{0};       // each sent to N members
  std::atomic<uint64_t> read_failovers{0};  // a carrier was given up for another one
  std::atomic<uint64_t> hedged_reads{0};
  std::atomic<uint64_t> local_reads{0};  // from the files of a chunkserver of this machine, without a request
  std::atomic<uint64_t> local_read_bytes{0};
  std::atomic<uint64_t> corrupt_replies{0};  // read replies whose checksums did not match
  std::atomic<uint64_t> dropped_members{0};  // laggards and failures left out of their epoch
  std::atomic<uint64_t> bytes_relayed{0};    // sent to one member, for it to forward
  std::atomic<uint64_t> relay_fallbacks{0};  // relayed payloads that were sent again
  std::atomic<uint64_t> reconfigurations{0};
  std::atomic<uint64_t> mutation_answers{0};  // from any member
  std::atomic<uint64_t> chunk_visits{0};      // times the write pipeline looked up a chunk's state
  std::atomic<uint64_t> read_ahead_bytes{0};  // fetched ahead of the caller
  std::atomic<uint64_t> bytes_copied{0};      // from file to file by chunkservers
  std::atomic<uint64_t> bytes_copied_here{
      0};  // of copies that chunkservers could not make (all) by themselves
  net::CompressionCounters compression;
};

// A timeout that never expires: ten years, so that it can still be converted to nanoseconds and added to a
// time.
inline constexpr int64_t kNoTimeLimitMs = int64_t{10} * 365 * 86'400'000;

struct FileDataOptions {
  uint64_t window_bytes = 8ull << 20;      // in flight per file
  uint64_t read_ahead_bytes = 8ull << 20;  // per sequential stream
  int64_t write_timeout_ms = 10'000;       // below the write quorum before an error
  int64_t read_timeout_ms = 10'000;        // no carrier answered before an error
  int64_t hedge_after_ms = 100;            // at least, before a read asks a second carrier
  int64_t laggard_timeout_ms = 10'000;     // a member that answers nothing for so long is dropped
  bool compress = false;                   // mutations get a compressed form
  int64_t seal_grace_ms = 200;  // after W replicas confirmed a seal, for the others to be listed as carriers
  int64_t report_again_ms = 2'000;  // while a member is left out of a chunk that is being written
  uint64_t laggard_bytes =
      64ull << 20;      // buffered for a member that is behind the quorum before it is dropped
  std::string host_id;  // of this machine: its own chunkserver is the nearest
  std::string zone;
  std::string rack;
  int64_t master_timeout_ms = 30'000;  // a write waits at least this long while the master is away
  ServiceRules rules;
};

}  // namespace cairn::client
