// A whole chunkserver: disks, data plane, control stream, copier, scrubber, reclaimers; started and stopped
// in the right order.
//
//   auto server = ChunkServer::Start(options, std::move(disks), [&](const Status& why) { ... give up ... });
//   ... (*server)->data_address() ...
//   server->reset();    // or Stop(): no new work, what runs is finished, the disks are closed cleanly
//
// Thread-safety: Start and Stop from one thread, the rest from any.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "chunkserver/control/command_executor.h"
#include "chunkserver/control/control_stream.h"
#include "chunkserver/relay/forwarder.h"
#include "chunkserver/transfer/copier.h"
#include "chunkserver/service/data_service.h"
#include "chunkserver/disks/disk_drainer.h"
#include "chunkserver/disks/disk_monitor.h"
#include "chunkserver/disks/disk_set.h"
#include "chunkserver/disks/reclaimer.h"
#include "chunkserver/disks/scrubber.h"
#include "common/clock.h"
#include "common/flag_value.h"
#include "common/net/address.h"
#include "common/net/event_loop.h"

namespace cairn::chunkserver {

struct ServerOptions {
  net::HostPort listen{"127.0.0.1", 9410};
  std::string advertise;  // host:port; empty: from `listen` and the port that was bound
  std::string identity;   // see identity::KeyringOptions::directory
  size_t io_threads = 2;
  unsigned peer_lanes = 0;  // for each kind of bulk traffic with other servers; see DataClientOptions::lanes
  bool lanes_at_any_rate = false;  // for the simulator
  size_t read_threads = 4;
  std::function<size_t(const std::string& disk_path)> extra_read_threads = nullptr;  // may be null
  bool local_reads = true;  // clients of this machine may read from the segment files by themselves
  DataServiceOptions data;
  CommandExecutorOptions commands;
  CopierOptions copier;
  ScrubberOptions scrubber;
  ControlStreamOptions control;  // data_address is filled in
  ReclaimOptions reclaim;
  DiskMonitorOptions monitor;
  int64_t sync_interval_ms = 0;                         // as in GroupFlusher
  std::optional<uint64_t> disk_drain_bytes_per_second;  // 0: no limit; without one, drains yield to clients
  LoadProgress* load_progress = nullptr;                // is kept up to date during Start; may be null
  std::vector<FlagValue> flags;                         // only to be shown
};

class ChunkServer {
 public:
  // `refused`: the master will never take this server; called once, on some thread.
  static Result<std::unique_ptr<ChunkServer>> Start(ServerOptions options, std::vector<Disk> disks,
                                                    std::function<void(const Status&)> refused,
                                                    const Clock* clock = SystemClock::Get());
  ~ChunkServer();  // as Stop
  ChunkServer(const ChunkServer&) = delete;
  ChunkServer& operator=(const ChunkServer&) = delete;

  void Stop();

  struct DiskChanges {
    std::vector<Disk> added;
    std::vector<uint32_t> removed;
    std::map<uint32_t, std::string> tags;
    std::vector<std::string> problems;  // so far; the status shows them until the next call
  };
  // By the thread that stops. Clients are served meanwhile. If anything changes, the server registers again.
  void ChangeDisks(DiskChanges changes);

  const std::string& data_address() const;  // as advertised
  uint16_t port() const;
  DiskSet& disks();
  const identity::Keyring& keyring() const;
  bool registered() const;
  AccessPolicy& access();
  Scrubber& scrubber();
  Forwarder::Stats relay_stats() const;
  const net::CompressionCounters& compression() const;
  size_t queued_reads() const;  // those that need the disk and wait for a thread

 private:
  class Impl;
  explicit ChunkServer(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace cairn::chunkserver
