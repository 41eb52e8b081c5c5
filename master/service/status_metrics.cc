#include "master/service/status_metrics.h"

#include <chrono>
#include <future>
#include <mutex>
#include <optional>
#include <vector>

#include "common/metrics/metrics.h"
#include "master/health/token_findings.h"
#include "master/machines/machine_status.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {
namespace {

using metrics::Sample;
using std::chrono::steady_clock;

constexpr auto kFreshFor = std::chrono::seconds(1);
constexpr auto kPatience = std::chrono::seconds(2);  // a core that does not answer shows as missing gauges

double Number(uint64_t value) { return static_cast<double>(value); }
Sample One(double value) { return {{}, value}; }
Sample Of(const char* label, const char* value, double number) { return {{{label, value}}, number}; }

template <typename Read>
std::vector<Sample> OfServers(const proto::StatusResponse& status, Read read) {
  std::vector<Sample> samples;
  for (const auto& server : status.servers()) {
    samples.push_back(
        {{{"server", "cs" + std::to_string(server.server())}, {"address", server.address()}}, read(server)});
  }
  return samples;
}

template <typename Read>
std::vector<Sample> OfPolicies(const proto::StatusResponse& status, Read read) {
  std::vector<Sample> samples;
  for (const auto& policy : status.policies()) samples.push_back(Of("path", policy.path().c_str(), Number((policy.*read)())));
  return samples;
}

auto OfVolumes(uint64_t (proto::VolumeInfo::*read)() const) {
  return [read](const proto::StatusResponse& status) {
    std::vector<Sample> samples;
    for (const auto& volume : status.volumes())
      samples.push_back(Of("volume", volume.name().c_str(), Number((volume.*read)())));
    return samples;
  };
}

// By inode, because metrics need no login and must not show names.
template <typename Read>
auto OfQuotas(Read read) {
  return [read](const proto::StatusResponse& status) {
    std::vector<Sample> samples;
    for (const auto& quota : status.quotas().fullest())
      samples.push_back(Of("inode", std::to_string(quota.inode()).c_str(), Number(read(quota))));
    return samples;
  };
}

// Labelled as in OfVolumes; the root volume is "/".
std::string VolumeLabel(const proto::VolumeSnapshots& volume) { return volume.path().substr(volume.id() == 0 ? 0 : 1); }

std::vector<Sample> ConsumerLags(const proto::StatusResponse& status) {
  std::vector<Sample> samples;
  for (const auto& one : status.consumers()) samples.push_back({{{"path", one.path()}, {"consumer", one.name()}}, Number(one.lag_bytes())});
  return samples;
}

auto OfFeeds(uint64_t (proto::FeedSummary::*read)() const) {
  return [read](const proto::StatusResponse& status) {
    std::vector<Sample> samples;
    for (const auto& feed : status.feeds())
      samples.push_back(Of("volume", feed.volume().substr(feed.volume() == "/" ? 0 : 1).c_str(), Number((feed.*read)())));
    return samples;
  };
}

template <auto kRead>
std::vector<Sample> OfSnapshots(const proto::StatusResponse& status) {
  std::vector<Sample> samples;
  for (const auto& volume : status.snapshots()) samples.push_back(Of("volume", VolumeLabel(volume).c_str(), (volume.*kRead)()));
  return samples;
}

std::vector<Sample> FailingSchedules(const proto::StatusResponse& status) {
  uint64_t count = 0;
  for (const auto& volume : status.snapshots()) count += volume.failing_schedules();
  return {One(Number(count))};
}

std::vector<Sample> MirrorsBehind(const proto::StatusResponse& status) {
  uint64_t count = 0;
  for (const auto& volume : status.snapshots()) {
    for (const auto& link : volume.mirrors()) count += link.state() == "late" || link.state() == "failed" ? 1 : 0;
  }
  return {One(Number(count))};
}

std::vector<Sample> MirrorLags(const proto::StatusResponse& status) {
  std::vector<Sample> samples;
  for (const auto& volume : status.snapshots()) {
    for (const auto& link : volume.mirrors()) {
      samples.push_back({{{"volume", VolumeLabel(volume)}, {"mirror", link.id()}, {"end", link.incoming() ? "target" : "source"}},
                         Number(link.lag_seconds())});
    }
  }
  return samples;
}

std::vector<Sample> HungSeconds(const proto::StatusResponse& status) {
  std::vector<Sample> samples;
  for (const auto& server : status.servers()) {
    for (const auto& disk : server.disks()) {
      if (server.state() != "up" || disk.state() == "missing") continue;
      samples.push_back({{{"server", "cs" + std::to_string(server.server())}, {"path", disk.path()}}, Number(disk.hung_ms()) / 1000});
    }
  }
  return samples;
}

}  // namespace

struct StatusMetrics::State {
  State(EventQueue* queue, StatusAdmin* asked) : inbox(queue), admin(asked) {}

  // Null when the core is too busy to answer; that, too, is remembered, so that one scrape waits once and not for every gauge.
  std::shared_ptr<const proto::StatusResponse> Status() {
    const std::lock_guard lock(mu);
    if (taken && steady_clock::now() - *taken < kFreshFor) return status;
    auto promise = std::make_shared<std::promise<std::shared_ptr<const proto::StatusResponse>>>();
    auto answer = promise->get_future();
    const bool posted = inbox->Post([promise, asked = admin] {
      auto response = std::make_shared<proto::StatusResponse>();
      asked->FillStatus(response.get());
      promise->set_value(std::move(response));
    });
    status = posted && answer.wait_for(kPatience) == std::future_status::ready ? answer.get() : nullptr;
    taken = steady_clock::now();
    return status;
  }

  EventQueue* const inbox;
  StatusAdmin* const admin;
  std::mutex mu;
  std::shared_ptr<const proto::StatusResponse> status;  // guarded by mu
  std::optional<steady_clock::time_point> taken;        // guarded by mu
  std::vector<std::unique_ptr<metrics::Registry::Handle>> handles;
};

StatusMetrics::StatusMetrics(metrics::Registry& registry, EventQueue* inbox, StatusAdmin* admin)
    : state_(std::make_unique<State>(inbox, admin)) {
  using proto::StatusResponse;
  using Values = std::vector<Sample>;
  const auto reader = [state = state_.get()](auto read) {
    return [state, read] {
      const auto status = state->Status();
      return status == nullptr ? Values() : Values(read(*status));
    };
  };
  const auto gauge = [&](const char* name, const char* help, auto read) {
    state_->handles.push_back(registry.AddGauge(name, help, reader(read)));
  };
  const auto total = [&](const char* name, const char* help, auto read) {
    state_->handles.push_back(registry.AddTotal(name, help, reader(read)));
  };
  gauge("cairn_master_health", "1 for the state that the cluster is in; cairn status gives the reasons",
        [](const StatusResponse& status) {
          Values values;
          for (const char* state : {"healthy", "degraded", "unavailable"})
            values.push_back(Of("state", state, status.health() == state ? 1 : 0));
          return values;
        });
  gauge("cairn_master_warnings", "Warnings that cairn status shows",
        [](const StatusResponse& status) { return Values{One(status.warnings_size())}; });
  gauge("cairn_master_capacity_bytes",
        "Space of the cluster: usable is the file data that fits under the root's policy",
        [](const StatusResponse& status) {
          return Values{Of("kind", "raw", Number(status.raw_bytes())),
                        Of("kind", "usable", Number(status.usable_bytes()))};
        });
  gauge("cairn_master_free_bytes", "What is free of the capacity", [](const StatusResponse& status) {
    return Values{Of("kind", "raw", Number(status.raw_free_bytes())),
                  Of("kind", "usable", Number(status.usable_free_bytes()))};
  });
  gauge("cairn_master_inodes", "Files, directories and others",
        [](const StatusResponse& status) { return Values{One(Number(status.inodes()))}; });
  gauge("cairn_master_uncounted_inodes", "Inodes that the usage totals do not include yet", [](const StatusResponse& status) {
    return Values{One(Number(status.quotas().usage().total_inodes() - status.quotas().usage().counted_inodes()))};
  });
  gauge("cairn_master_quotas_full", "Quotas with less than 1 % of a limit left",
        [](const StatusResponse& status) { return Values{One(Number(status.quotas().full()))}; });
  gauge("cairn_master_quota_used_bytes", "Space charged to each of the 100 fullest quotas",
        OfQuotas([](const auto& quota) { return quota.used_bytes(); }));
  gauge("cairn_master_quota_limit_bytes", "A quota's limit on space; 0: none",
        OfQuotas([](const auto& quota) { return quota.limits().bytes(); }));
  gauge("cairn_master_quota_used_inodes", "Inodes charged to each of the 100 fullest quotas",
        OfQuotas([](const auto& quota) { return quota.used_inodes(); }));
  gauge("cairn_master_quota_limit_inodes", "A quota's limit on inodes; 0: none",
        OfQuotas([](const auto& quota) { return quota.limits().inodes(); }));
  gauge("cairn_master_chunks", "Chunks known",
        [](const StatusResponse& status) { return Values{One(Number(status.chunks()))}; });
  gauge("cairn_master_chunks_in_state", "Chunks that are not as they should be; one may be in several states",
        [](const StatusResponse& status) {
          return Values{Of("state", "below_quorum", Number(status.chunks_below_quorum())),
                        Of("state", "below_policy", Number(status.chunks_below_policy())),
                        Of("state", "damaged", Number(status.chunks_damaged())),
                        Of("state", "against_policy", Number(status.chunks_against_policy())),
                        Of("state", "misplaced", Number(status.chunks_misplaced())),
                        Of("state", "deleting", Number(status.chunks_deleting()))};
        });
  gauge("cairn_master_repairs", "Repairs and moves under way and waiting", [](const StatusResponse& status) {
    return Values{Of("state", "running", Number(status.repairs_running())),
                  Of("state", "queued", Number(status.repairs_queued()))};
  });
  state_->handles.push_back(registry.AddGauge("cairn_master_queue_length", "Messages that came in and were not looked at yet",
                                              [inbox] { return Values{One(Number(inbox->size()))}; }));
  gauge("cairn_master_requests_in_work", "Requests of clients under way, those included that wait for others",
        [](const StatusResponse& status) { return Values{One(Number(status.requests_in_work()))}; });
  gauge("cairn_master_job_progress_ratio", "How much of a background job is done, 0 to 1", [](const StatusResponse& status) {
    Values values;
    for (const auto& job : status.jobs()) values.push_back(Of("kind", job.kind().c_str(), job.total() == 0 ? 0 : Number(job.done()) / Number(job.total())));
    return values;
  });
  gauge("cairn_master_job_left_seconds", "The time that a background job still needs; absent while it is not known", [](const StatusResponse& status) {
    Values values;
    for (const auto& job : status.jobs()) {
      if (job.seconds_left() != 0) values.push_back(Of("kind", job.kind().c_str(), Number(job.seconds_left())));
    }
    return values;
  });
  total("cairn_master_repaired_bytes_total", "Sent between chunkservers for repair",
        [](const StatusResponse& status) { return Values{One(Number(status.repaired_bytes()))}; });
  total("cairn_master_repaired_chunks_total", "Chunks brought back to their policy",
        [](const StatusResponse& status) { return Values{One(Number(status.repaired_chunks()))}; });
  total("cairn_master_replicas_outvoted_total", "Replicas with valid checksums that differed from the majority",
        [](const StatusResponse& status) { return Values{One(Number(status.replicas_outvoted()))}; });
  gauge("cairn_master_chunks_disputed", "Chunks whose replicas differ and cannot be repaired",
        [](const StatusResponse& status) { return Values{One(Number(status.chunks_disputed()))}; });
  total("cairn_master_moved_bytes_total", "Sent between chunkservers for drains and rebalancing",
        [](const StatusResponse& status) { return Values{One(Number(status.moved_bytes()))}; });
  total("cairn_master_moved_chunks_total", "Chunks moved by drains and rebalancing",
        [](const StatusResponse& status) { return Values{One(Number(status.moved_chunks()))}; });
  gauge("cairn_master_use_spread_ratio", "How full the fullest server is minus the emptiest, 0 to 1",
        [](const StatusResponse& status) { return Values{One(status.rebalance().spread_percent() / 100)}; });
  gauge("cairn_master_cold_chunks", "Chunks that are erasure-coded, due to be converted, or kept as replicas", [](const StatusResponse& status) {
    const proto::ColdStatus& cold = status.cold();
    return Values{Of("state", "coded", Number(cold.coded_chunks())), Of("state", "cooling", Number(cold.cooling_chunks())),
                  Of("state", "warming", Number(cold.warming_chunks())), Of("state", "kept", Number(cold.kept_chunks())),
                  Of("state", "exposed", Number(cold.exposed_chunks()))};
  });
  gauge("cairn_master_cold_bytes", "The data in coded chunks, their fragments, and the saving against replicas", [](const StatusResponse& status) {
    const proto::ColdStatus& cold = status.cold();
    return Values{Of("kind", "data", Number(cold.data_bytes())), Of("kind", "stored", Number(cold.stored_bytes())),
                  Of("kind", "saved", static_cast<double>(cold.saved_bytes()))};
  });
  gauge("cairn_master_full_timestamp_seconds", "When the disks will be full at the recent growth; absent without one",
        [](const StatusResponse& status) {
          return status.full_unix_seconds() == 0 ? Values{} : Values{One(Number(status.full_unix_seconds()))};
        });
  gauge("cairn_master_trash_bytes", "Deleted files that are kept",
        [](const StatusResponse& status) { return Values{One(Number(status.trash_bytes()))}; });
  gauge("cairn_master_sessions", "Clients connected",
        [](const StatusResponse& status) { return Values{One(Number(status.sessions()))}; });
  gauge("cairn_master_read_leases", "Read leases of all clients",
        [](const StatusResponse& status) { return Values{One(Number(status.read_leases()))}; });
  gauge("cairn_master_read_lease_budget", "The limit on read leases of all clients",
        [](const StatusResponse& status) { return Values{One(Number(status.read_lease_budget()))}; });
  gauge("cairn_master_courtesy_sessions", "Silent clients that keep the leases and locks which nobody else needs",
        [](const StatusResponse& status) { return Values{One(Number(status.courtesy_sessions()))}; });
  gauge("cairn_master_history", "1 for what the chunkservers say of the metadata; only confirmed metadata is served",
        [](const StatusResponse& status) {
          Values values;
          for (const char* state : {"confirmed", "waiting", "conflict"})
            values.push_back(Of("state", state, status.metadata().history() == state ? 1 : 0));
          return values;
        });
  gauge("cairn_master_security", "1 for the cluster's security mode", [](const StatusResponse& status) {
    Values values;
    for (const char* mode : {"open", "switching", "enforced"})
      values.push_back(Of("mode", mode, status.security() == mode ? 1 : 0));
    return values;
  });
  gauge("cairn_master_feature_level", "The cluster's feature level",
        [](const StatusResponse& status) { return Values{One(status.metadata().feature_level())}; });
  gauge("cairn_master_replicas_set_aside", "Replicas in quarantine, and replicas of no file that are held for approval",
        [](const StatusResponse& status) {
          return Values{Of("state", "quarantined", Number(status.metadata().quarantined_replicas())),
                        Of("state", "held", Number(status.metadata().held_replicas()))};
        });
  gauge("cairn_master_skewed_sessions", "Clients whose clocks differ from the master's by over 2 s",
        [](const StatusResponse& status) { return Values{One(Number(status.skewed_sessions()))}; });
  gauge("cairn_master_rolled_back_files", "Files that lost unsynced writes in a power cut, until rewritten, removed or dismissed",
        [](const StatusResponse& status) { return Values{One(Number(status.rolled_back_files()))}; });
  gauge("cairn_master_restore_changed_files", "Files that cairn master changes lists",
        [](const StatusResponse& status) { return Values{One(Number(status.metadata().changed_files()))}; });
  gauge("cairn_master_backup_interval_seconds", "Time between scheduled backups; 0: there is no schedule",
        [](const StatusResponse& status) { return Values{One(Number(status.metadata().backup_interval_seconds()))}; });
  gauge("cairn_master_last_backup_timestamp_seconds", "When the newest scheduled backup was made; 0: there is none",
        [](const StatusResponse& status) { return Values{One(Number(status.metadata().last_backup_unix_seconds()))}; });
  gauge("cairn_master_metadata_copies", "Chunkservers that are to keep a copy of the metadata, and those whose copy is at most a minute behind",
        [](const StatusResponse& status) {
          const proto::MetadataCopies& copies = status.metadata().copies();
          return Values{Of("state", "wanted", copies.wanted()), Of("state", "current", copies.current())};
        });
  gauge("cairn_master_metadata_copy_age_seconds", "Age of the oldest change that no copy of the metadata on the data disks has",
        [](const StatusResponse& status) { return Values{One(Number(status.metadata().copies().age_seconds()))}; });
  gauge("cairn_master_metadata_copy_bytes", "Space that copies of the metadata take, by chunkserver", [](const StatusResponse& status) {
    std::map<uint32_t, uint64_t> bytes;
    for (const auto& copy : status.metadata().copies().copies()) bytes[copy.server()] += copy.bytes();
    Values values;
    for (const auto& [server, sum] : bytes) values.push_back({{{"server", "cs" + std::to_string(server)}}, Number(sum)});
    return values;
  });
  gauge("cairn_master_log_index", "The metadata log: the last entry, and the last one on disk",
        [](const StatusResponse& status) {
          return Values{Of("kind", "committed", Number(status.log_index())),
                        Of("kind", "durable", Number(status.durable_index()))};
        });
  gauge("cairn_master_server_up", "1: this chunkserver is up", [](const StatusResponse& status) {
    return OfServers(status, [](const auto& server) { return server.state() == "up" ? 1.0 : 0.0; });
  });
  gauge("cairn_master_policy_satisfiable", "0: the servers in service cannot hold all copies that this policy asks for",
        [](const StatusResponse& status) { return OfPolicies(status, &proto::PolicyStatus::satisfiable); });
  gauge("cairn_master_policy_writable", "0: new data cannot be written under this policy",
        [](const StatusResponse& status) { return OfPolicies(status, &proto::PolicyStatus::writable); });
  gauge("cairn_master_policy_capacity_bytes", "File data that fits under this policy",
        [](const StatusResponse& status) { return OfPolicies(status, &proto::PolicyStatus::usable_bytes); });
  gauge("cairn_master_policy_free_bytes", "What is free of the policy's capacity",
        [](const StatusResponse& status) { return OfPolicies(status, &proto::PolicyStatus::usable_free_bytes); });
  using proto::VolumeInfo;
  gauge("cairn_master_volume_used_bytes", "File data in a volume, counting one copy", OfVolumes(&VolumeInfo::used_bytes));
  gauge("cairn_master_volume_inodes", "Files and directories in a volume", OfVolumes(&VolumeInfo::used_inodes));
  gauge("cairn_master_volume_quota_bytes", "The quota of a volume; 0: none", OfVolumes(&VolumeInfo::quota_bytes));
  total("cairn_master_volume_requests_total", "Requests that count towards a volume's rate", OfVolumes(&VolumeInfo::requests));
  total("cairn_master_volume_delayed_requests_total", "Requests that waited for a volume's rate limit", OfVolumes(&VolumeInfo::delayed_requests));
  total("cairn_master_volume_delayed_transfers_total", "Waits for a volume's bandwidth limit", OfVolumes(&VolumeInfo::delayed_transfers));
  total("cairn_master_feed_changes_total", "Changes that a volume's feed has recorded", OfFeeds(&proto::FeedSummary::recorded));
  gauge("cairn_master_consumer_lag_bytes", "Bytes of a record file behind a consumer's committed offset", &ConsumerLags);
  gauge("cairn_master_feed_bytes", "Size of a volume's change feed", OfFeeds(&proto::FeedSummary::bytes));
  gauge("cairn_master_feed_oldest_age_seconds", "Age of the oldest change that a volume's feed keeps",
        OfFeeds(&proto::FeedSummary::oldest_age_seconds));
  gauge("cairn_master_snapshots", "Snapshots of a volume", &OfSnapshots<&proto::VolumeSnapshots::count>);
  gauge("cairn_master_snapshot_bytes", "Space that only the snapshots of a volume use", &OfSnapshots<&proto::VolumeSnapshots::snapshot_bytes>);
  gauge("cairn_master_snapshot_quota_bytes", "The limit on the space that only a volume's snapshots use; 0: none", &OfSnapshots<&proto::VolumeSnapshots::snapshot_quota_bytes>);
  gauge("cairn_master_snapshot_schedules_failing", "Schedules whose last snapshot failed", &FailingSchedules);
  gauge("cairn_master_mirrors_behind", "Mirrors that are late, or whose last update failed", &MirrorsBehind);
  gauge("cairn_master_mirror_lag_seconds", "Age of the newest state that reached a mirror's target", &MirrorLags);
  gauge("cairn_master_disk_hung_seconds", "For how long an operation on a hung disk has not returned; 0: it is not hung", &HungSeconds);
  gauge("cairn_master_findings", "Reasons and warnings that cairn status shows", [](const StatusResponse& status) {
    return Values{Of("kind", "reason", status.reasons_size()), Of("kind", "warning", status.warnings_size())};
  });
  gauge("cairn_master_tokens_running_out", "Join tokens for many machines that are nearly or wholly spent",
        [](const StatusResponse& status) { return Values{One(Number(CountTokenFindings(status)))}; });
  gauge("cairn_master_machine_warnings", "Servers whose set-up reports a problem, and masters' machines that are silent; at most 10",
        [](const StatusResponse& status) { return Values{One(Number(CountMachineWarnings(status)))}; });
  gauge("cairn_master_clock_jumped", "1: the master's clock jumped within the last hour",
        [](const StatusResponse& status) { return Values{One(status.clock_jumped() ? 1 : 0)}; });
  gauge("cairn_master_server_unreachable", "1: the chunkserver is up, but its advertised address does not work", [](const StatusResponse& status) {
    return OfServers(status, [](const auto& server) { return server.unreachable().empty() ? 0.0 : 1.0; });
  });
  gauge("cairn_master_server_loading", "1: the chunkserver is starting, and still reads its disks", [](const StatusResponse& status) {
    return OfServers(status, [](const auto& server) { return server.has_loading() ? 1.0 : 0.0; });
  });
  gauge("cairn_master_server_shares_storage", "1: another chunkserver uses one of its file systems", [](const StatusResponse& status) {
    return OfServers(status, [](const auto& server) { return server.shares_storage() ? 1.0 : 0.0; });
  });
  gauge("cairn_master_server_in_service", "0: in maintenance, draining or drained",
        [](const StatusResponse& status) {
          return OfServers(status,
                           [](const auto& server) { return server.mode() == "in service" ? 1.0 : 0.0; });
        });
  gauge("cairn_master_server_downs", "How often the chunkserver went down within the last hour",
        [](const StatusResponse& status) {
          return OfServers(status, [](const auto& server) { return Number(server.downs_last_hour()); });
        });
  gauge("cairn_master_server_chunks", "Replicas that the chunkserver should have", [](const StatusResponse& status) {
    return OfServers(status, [](const auto& server) { return Number(server.chunks()); });
  });
}

StatusMetrics::~StatusMetrics() { state_->handles.clear(); }

}  // namespace cairn::master
