#include "fuse/client_metrics.h"

namespace cairn::fuse {

std::vector<std::unique_ptr<metrics::Registry::Handle>> AddClientMetrics(metrics::Registry& registry,
                                                                         FileSystem& fs) {
  using client::ClientStats;
  std::vector<std::unique_ptr<metrics::Registry::Handle>> handles;
  const auto reader = [&fs](double (*read)(const ClientStats&)) {
    return [&fs, read] { return std::vector<metrics::Sample>{{{}, read(fs.Stats())}}; };
  };
  const auto gauge = [&](const char* name, const char* help, double (*read)(const ClientStats&)) {
    handles.push_back(registry.AddGauge(name, help, reader(read)));
  };
  const auto total = [&](const char* name, const char* help, double (*read)(const ClientStats&)) {
    handles.push_back(registry.AddTotal(name, help, reader(read)));
  };
  gauge("cairn_mount_connected", "1: the master answers; 0: cairn mount status says what is waited for",
        [](const ClientStats& stats) { return stats.state == "connected" ? 1.0 : 0.0; });
  gauge("cairn_mount_servers_down", "Chunkservers that are down, as the master last said",
        [](const ClientStats& stats) { return static_cast<double>(stats.servers_down.size()); });
  gauge("cairn_mount_dirty_bytes", "Written, and not confirmed by a write quorum yet",
        [](const ClientStats& stats) { return static_cast<double>(stats.dirty_bytes); });
  gauge("cairn_mount_leases", "Leases held",
        [](const ClientStats& stats) { return static_cast<double>(stats.leases); });
  gauge("cairn_mount_locks_held", "File locks held by programs of this mount",
        [](const ClientStats& stats) { return static_cast<double>(stats.locks_held); });
  gauge("cairn_mount_locks_waiting", "Programs of this mount that wait for a file lock",
        [](const ClientStats& stats) { return static_cast<double>(stats.locks_waiting); });
  total("cairn_mount_master_requests_total", "Requests to the master, without renewals of the session",
        [](const ClientStats& stats) { return static_cast<double>(stats.master_requests); });
  total("cairn_mount_data_requests_total", "Requests to chunkservers",
        [](const ClientStats& stats) { return static_cast<double>(stats.data_requests); });
  total("cairn_mount_read_bytes_total", "Bytes read by programs",
        [](const ClientStats& stats) { return static_cast<double>(stats.bytes_read); });
  total("cairn_mount_written_bytes_total", "Bytes written by programs",
        [](const ClientStats& stats) { return static_cast<double>(stats.bytes_written); });
  total("cairn_mount_local_read_bytes_total", "Read from the files of a chunkserver of this machine, not over the network",
        [](const ClientStats& stats) { return static_cast<double>(stats.local_read_bytes); });
  total("cairn_mount_copied_bytes_total", "Copied from file to file by the chunkservers",
        [](const ClientStats& stats) { return static_cast<double>(stats.bytes_copied); });
  total("cairn_mount_copied_here_bytes_total", "Bytes of file copies that had to pass through this mount",
        [](const ClientStats& stats) { return static_cast<double>(stats.bytes_copied_here); });
  total("cairn_mount_relayed_bytes_total", "Sent to one chunkserver, for it to forward to the other replicas",
        [](const ClientStats& stats) { return static_cast<double>(stats.bytes_relayed); });
  total("cairn_mount_unsynced_renames_total", "Renames that replaced a file although their source could not be synced",
        [](const ClientStats& stats) { return static_cast<double>(stats.unsynced_renames); });
  total("cairn_mount_changes_written_behind_total", "Changes that were queued under write_behind, and have reached the cluster",
        [](const ClientStats& stats) { return static_cast<double>(stats.changes_written_behind); });
  total("cairn_mount_changes_discarded_total", "Changes that were queued under write_behind, and are lost",
        [](const ClientStats& stats) { return static_cast<double>(stats.changes_discarded); });
  gauge("cairn_mount_queued_changes", "Changes that wait under write_behind",
        [](const ClientStats& stats) { return static_cast<double>(stats.queued_changes); });
  total("cairn_mount_relay_fallbacks_total", "Relayed writes that had to be sent again",
        [](const ClientStats& stats) { return static_cast<double>(stats.relay_fallbacks); });
  total("cairn_mount_compressed_bytes_total", "File data sent or received compressed, at its plain size",
        [](const ClientStats& stats) { return static_cast<double>(stats.bytes_compressed); });
  total("cairn_mount_compression_saved_bytes_total", "Network traffic that compression saved",
        [](const ClientStats& stats) { return static_cast<double>(stats.compression_saved_bytes); });
  total("cairn_mount_lease_recalls_total", "Leases that the master recalled",
        [](const ClientStats& stats) { return static_cast<double>(stats.lease_recalls); });
  handles.push_back(registry.AddGauge("cairn_mount_longest_wait_seconds", "Age of the oldest request that is being served", [&fs] {
    const auto requests = fs.requests().All();
    return std::vector<metrics::Sample>{{{}, requests.empty() ? 0 : ToSeconds(fs.NowNanos() - requests.front().since_ns)}};
  }));
  return handles;
}

}  // namespace cairn::fuse
