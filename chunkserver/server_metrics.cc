#include "chunkserver/server_metrics.h"

namespace cairn::chunkserver {

std::vector<std::unique_ptr<metrics::Registry::Handle>> AddServerMetrics(metrics::Registry& registry,
                                                                         ChunkServer& server) {
  std::vector<std::unique_ptr<metrics::Registry::Handle>> handles;
  const auto gauge = [&](const char* name, const char* help, double (*read)(const DiskStatus&)) {
    handles.push_back(registry.AddGauge(name, help, [&server, read] {
      std::vector<metrics::Sample> samples;
      for (const DiskStatus& disk : server.disks().States())
        samples.push_back({{{"path", disk.path}}, read(disk)});
      return samples;
    }));
  };
  gauge("cairn_chunkserver_disk_size_bytes", "Size of the disk's file system",
        [](const DiskStatus& disk) { return static_cast<double>(disk.usage.total_bytes); });
  gauge("cairn_chunkserver_disk_free_bytes", "Free space of the disk's file system",
        [](const DiskStatus& disk) { return static_cast<double>(disk.usage.free_bytes); });
  gauge("cairn_chunkserver_disk_used_bytes", "Space that the store takes",
        [](const DiskStatus& disk) { return static_cast<double>(disk.usage.used_bytes); });
  gauge("cairn_chunkserver_disk_chunks", "Replicas on the disk",
        [](const DiskStatus& disk) { return static_cast<double>(disk.usage.chunks); });
  gauge("cairn_chunkserver_disk_failed", "1: the disk failed, the log says why",
        [](const DiskStatus& disk) { return disk.failure.ok() ? 0.0 : 1.0; });
  gauge("cairn_chunkserver_disk_read_only", "1: the disk failed for writes, and still serves reads",
        [](const DiskStatus& disk) { return disk.read_only ? 1.0 : 0.0; });
  gauge("cairn_chunkserver_disk_hung_seconds", "How long a hung disk has not completed a write; 0: it is not hung",
        [](const DiskStatus& disk) { return static_cast<double>(disk.hung_ms) / 1000; });
  gauge("cairn_chunkserver_disk_sync_lag_seconds", "How long writes stay unsynced on a disk that misses --sync-interval-ms; 0: it keeps it",
        [](const DiskStatus& disk) { return static_cast<double>(disk.sync_lag_ms) / 1000; });
  gauge("cairn_chunkserver_disk_probe_seconds", "Recent latency of a small synced write",
        [](const DiskStatus& disk) { return static_cast<double>(disk.probe_us) / 1e6; });
  gauge("cairn_chunkserver_disk_quarantined_chunks", "Erased replicas that can still be restored",
        [](const DiskStatus& disk) { return static_cast<double>(disk.usage.quarantined_chunks); });
  gauge("cairn_chunkserver_disk_queued_requests", "Requests in the disk's write queue",
        [](const DiskStatus& disk) { return static_cast<double>(disk.queue.requests); });
  gauge("cairn_chunkserver_disk_queued_bytes", "Bytes in the disk's write queue",
        [](const DiskStatus& disk) { return static_cast<double>(disk.queue.bytes); });
  gauge("cairn_chunkserver_defragment_backlog_chunks", "Written chunks that were not examined for fragmentation yet",
        [](const DiskStatus& disk) { return static_cast<double>(disk.usage.defragment_backlog); });
  handles.push_back(registry.AddTotal("cairn_chunkserver_defragmented_bytes_total", "Bytes rewritten to defragment chunks", [&server] {
    std::vector<metrics::Sample> samples;
    for (const DiskStatus& disk : server.disks().States())
      samples.push_back({{{"path", disk.path}}, static_cast<double>(disk.usage.defragmented_bytes)});
    return samples;
  }));
  gauge("cairn_chunkserver_scrub_left_seconds", "Time left of the running scrub",
        [](const DiskStatus& disk) { return static_cast<double>(disk.scrub_outlook.left_s); });
  gauge("cairn_chunkserver_scrub_behind", "1: the running scrub will miss its period",
        [](const DiskStatus& disk) { return disk.scrub_outlook.behind ? 1.0 : 0.0; });
  gauge("cairn_chunkserver_scrub_chunks", "Chunks read by the running scrub, or by the last one if none runs",
        [](const DiskStatus& disk) { return static_cast<double>(disk.scrub.chunks); });
  gauge("cairn_chunkserver_scrub_bytes", "Bytes read by the running or last scrub",
        [](const DiskStatus& disk) { return static_cast<double>(disk.scrub.bytes); });
  gauge("cairn_chunkserver_scrub_total_bytes", "Bytes on the disk when the running or last scrub began",
        [](const DiskStatus& disk) { return static_cast<double>(disk.scrub.total_bytes); });
  gauge("cairn_chunkserver_scrub_bad_blocks", "Damaged blocks found by the running or last scrub",
        [](const DiskStatus& disk) { return static_cast<double>(disk.scrub.bad_blocks); });
  gauge("cairn_chunkserver_scrub_last_complete_seconds", "Unix time at which a scrub last finished; 0: none did",
        [](const DiskStatus& disk) { return static_cast<double>(disk.scrub.last_complete_unix_ms) / 1000; });
  handles.push_back(registry.AddGauge("cairn_chunkserver_misplaced_replicas", "Replicas on a disk without their storage class", [&server] {
    return std::vector<metrics::Sample>{{{}, static_cast<double>(server.disks().classes().misplaced())}};
  }));
  handles.push_back(registry.AddGauge("cairn_chunkserver_queued_reads", "Reads that need a disk and wait for a thread", [&server] {
    return std::vector<metrics::Sample>{{{}, static_cast<double>(server.queued_reads())}};
  }));
  handles.push_back(registry.AddGauge(
      "cairn_chunkserver_registered", "1: connected to the master and registered", [&server] {
        return std::vector<metrics::Sample>{{{}, server.registered() ? 1.0 : 0.0}};
      }));
  handles.push_back(registry.AddTotal("cairn_chunkserver_refused_requests_total", "Requests without access, or without a fresh chunk access token", [&server] {
    const AccessPolicy::Refusals& refusals = server.access().refusals();
    return std::vector<metrics::Sample>{{{{"reason", "denied"}}, static_cast<double>(refusals.denied)},
                                        {{{"reason", "expired"}}, static_cast<double>(refusals.expired)}};
  }));
  const auto relay = [&server](uint64_t Forwarder::Stats::*field) {
    return [&server, field] { return std::vector<metrics::Sample>{{{}, static_cast<double>(server.relay_stats().*field)}}; };
  };
  handles.push_back(registry.AddTotal("cairn_chunkserver_relayed_bytes_total", "Clients' writes forwarded to other chunkservers, per copy",
                                      relay(&Forwarder::Stats::forwarded_bytes)));
  handles.push_back(registry.AddTotal("cairn_chunkserver_relay_failures_total", "Copies not forwarded: the target was unknown, slow or unreachable",
                                      relay(&Forwarder::Stats::failures)));
  handles.push_back(registry.AddGauge("cairn_chunkserver_relay_queued_bytes", "Bytes that are being forwarded to other chunkservers",
                                      relay(&Forwarder::Stats::queued_bytes)));
  const auto total = [](const std::atomic<uint64_t>& counter) {
    return [&counter] { return std::vector<metrics::Sample>{{{}, static_cast<double>(counter)}}; };
  };
  handles.push_back(registry.AddTotal("cairn_chunkserver_compressed_bytes_total", "File data sent or received compressed, at its plain size",
                                      total(server.compression().plain_bytes)));
  handles.push_back(registry.AddTotal("cairn_chunkserver_compression_saved_bytes_total", "Network traffic that compression saved",
                                      total(server.compression().saved_bytes)));
  return handles;
}

}  // namespace cairn::chunkserver
