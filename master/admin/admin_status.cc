#include "master/admin/admin_status.h"

#include <algorithm>
#include <cstdlib>

#include "common/escape.h"
#include "common/object_names.h"
#include "common/settings/settings.h"
#include "master/access/access_records.h"
#include "master/access/cluster_key.h"
#include "master/access/public_volumes.h"
#include "master/access/seal.h"
#include "master/admin/admin_metadata.h"
#include "master/admin/admin_rollbacks.h"
#include "master/admin/admin_volumes.h"
#include "master/admin/consumer_status.h"
#include "master/cold/cold_keeper.h"
#include "master/control/server_keeper.h"
#include "master/feed/feed_status.h"
#include "master/health/capacity_history.h"
#include "master/health/findings.h"
#include "master/health/health_watch.h"
#include "master/health/master_findings.h"
#include "master/health/policy_preview.h"
#include "master/health/token_findings.h"
#include "master/log/commit_pipeline.h"
#include "master/log/space_guard.h"
#include "master/machines/machine_status.h"
#include "master/rebalance/rebalancer.h"
#include "master/recovery/restore_report.h"
#include "master/repair/content_comparer.h"
#include "master/repair/repair_manager.h"
#include "master/runtime/options.h"
#include "master/runtime/request_metrics.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/term.h"
#include "master/servers/server_registry.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"
#include "master/snapshots/snapshot_status.h"
#include "master/state/events.h"
#include "master/state/queries.h"
#include "master/state/stored_settings.h"
#include "master/state/tenants/quotas.h"
#include "master/state/trash.h"
#include "master/store/meta_store.h"
#include "master/health/peer_findings.h"

namespace cairn::master {
namespace {

constexpr uint64_t kNearFullPercent = 10;  // free
constexpr uint32_t kFlapping = 3;
constexpr uint32_t kRecentEvents = 8;

std::string DiskState(const proto::DiskInfo& disk, bool drained) {
  if (disk.failed()) return disk.read_only() ? "read-only" : "failed";
  if (IsHung(disk)) return "hung";
  if (disk.draining()) return drained ? "drained" : "draining";
  if (!TakesNewChunks(disk)) return "full";
  return disk.amnesic() ? "amnesic" : "ok";
}

std::string ServerModeText(ServerKeeper& server_keeper, const ServerInfo& server) {
  if (server.mode == proto::SERVER_REMOVED) return "removed";
  if (server.mode == proto::SERVER_DRAINING)
    return server_keeper.Drained(server.id) ? "drained" : "draining";
  return server.in_maintenance() ? "maintenance" : "in service";
}

// A disk that the server had and that it was not started with.
void AddMissingDisk(const ServerInfo& server, const proto::DiskRecord& record, proto::ServerStatus* status,
                    proto::StatusResponse* response) {
  proto::DiskStatus* one = status->add_disks();
  one->set_disk_uuid(record.disk_uuid());
  one->set_path(record.path());
  one->set_state("missing");
  one->set_problem("not among the server's data directories any more; what it held is copied again from others");
  if (server.mode == proto::SERVER_REMOVED) return;
  response->add_warnings(ToString(server.id) + " disk " + record.path() + " (" + record.disk_uuid() +
                         ") is missing from the server's `data` setting. Add it again, or give it to another server with --adopt " +
                         ToString(server.id) + ". If it is gone for good, run cairn disk forget " + record.disk_uuid());
}

void AddServer(const StatusAdmin::Deps& deps, const ServerInfo& server,
               std::map<std::string, uint32_t>* file_systems, proto::StatusResponse* response) {
  const bool removed = server.mode == proto::SERVER_REMOVED;
  proto::ServerStatus* status = removed ? response->add_removed_servers() : response->add_servers();
  status->set_mode(ServerModeText(deps.server_keeper, server));
  status->set_mode_reason(server.mode_reason);
  if (server.in_maintenance()) {
    status->set_maintenance_left_ms(static_cast<uint64_t>(
        std::max<int64_t>(0, server.maintenance_until_wall_ns - deps.time.wall()) / kNanosPerMilli));
  }
  status->set_drain_chunks_at_start(server.drain_chunks);
  if (HasLimits(server.drain_pace)) *status->mutable_drain_pace() = server.drain_pace;
  status->set_drain_paused(IsPaused(server.drain_pace, deps.time.wall()));
  status->set_downs_last_hour(ServerRegistry::DownsLastHour(server, deps.time.now()));
  if (status->downs_last_hour() >= kFlapping && !removed) {
    response->add_warnings(ToString(server.id) + " went down " + std::to_string(status->downs_last_hour()) +
                           " times within the last hour; look for the cause in its log, power and network");
  }
  status->set_server(server.id.value());
  status->set_address(server.address);
  status->set_zone(server.zone);
  status->set_rack(server.rack);
  status->set_name(server.name);
  status->set_zone_set(server.zone_set.has_value());
  status->set_rack_set(server.rack_set.has_value());
  status->set_own_zone(server.own_zone);
  status->set_own_rack(server.own_rack);
  status->set_host_id(server.host_id);
  status->set_host_name(server.host_name);
  status->set_state(server.up ? "up" : "down");
  if (!server.up && deps.time.now() < server.loading.until_ns) *status->mutable_loading() = server.loading.progress;
  status->set_version(server.version);
  status->set_chunks(server.chunks());
  status->set_last_heartbeat_ms(static_cast<uint64_t>(
      (deps.time.now() - (server.up ? server.heard_ns : server.down_since_ns)) / kNanosPerMilli));
  status->set_load(server.load);
  if (server.up) status->set_misplaced_replicas(server.disk_moves.misplaced());
  if (server.up && !server.reload_problem.empty())
    response->add_warnings(ToString(server.id) + " did not take all of its new configuration: " + EscapeLine(server.reload_problem));
  *status->mutable_traffic() = server.traffic;
  if (server.up) {
    status->set_read_ms(server.latency.RecentMs(LatencyWatch::kRead));
    status->set_write_ms(server.latency.RecentMs(LatencyWatch::kWrite));
    status->set_sync_ms(server.latency.RecentMs(LatencyWatch::kSync));
  }
  status->set_clock_skew_ms(server.clock_skew_ns / kNanosPerMilli);
  status->set_server_uuid(server.uuid);
  for (const proto::DiskInfo& disk : server.disks) {
    proto::DiskStatus* one = status->add_disks();
    one->set_disk_uuid(disk.disk_uuid());
    one->set_path(disk.path());
    one->set_total_bytes(disk.total_bytes());
    one->set_free_bytes(disk.free_bytes());
    one->set_used_bytes(disk.used_bytes());
    one->set_reserve_bytes(disk.reserve_bytes());
    one->set_dedicated(disk.dedicated());
    one->set_file_system(
        file_systems->try_emplace(FileSystemKey(server, disk), file_systems->size() + 1).first->second);
    for (const proto::DiskRecord& record : server.roster) {
      if (record.draining() && record.disk_uuid() == disk.disk_uuid() && HasLimits(record.drain_pace()))
        *one->mutable_drain_pace() = record.drain_pace();
    }
    const bool drained = disk.draining() && deps.server_keeper.Drained(server.id, disk);
    one->set_state(DiskState(disk, drained));
    one->set_problem(disk.draining() && !disk.failed() ? disk.drain_note() : disk.problem());
    if (one->state() == "draining" && disk.chunks() == 0) one->set_problem("its copy of the metadata is being written to another disk");
    one->set_storage_class(disk.storage_class());
    one->set_chunks(disk.chunks());
    if (disk.has_scrub()) *one->mutable_scrub() = disk.scrub();
    if (IsHung(disk)) {
      one->set_hung_ms(disk.hung_ms());
      one->set_problem(HungText(disk));
      continue;  // a reason, not a warning
    }
    if (removed) continue;
    const std::string where = ToString(server.id) + " disk " + disk.path();
    if (const std::string late = ScrubWarning(disk); server.up && !late.empty()) response->add_warnings(where + ": " + late);
    if (server.up && !disk.failed() && disk.sync_lag_ms() != 0) {
      one->set_sync_lag_ms(disk.sync_lag_ms());
      response->add_warnings(where + " cannot keep its --sync-interval-ms: a power cut could take the writes of the last " +
                             FormatSeconds(static_cast<int64_t>(std::min<uint64_t>(disk.sync_lag_ms(), INT32_MAX)) * kNanosPerMilli) +
                             "; check the device and its load");
    }
    if (disk.read_only()) {
      response->add_warnings(where + " is read-only; leave it in until no chunk lacks a copy, then replace it (`cairn disk list` has the cause)");
    } else if (disk.failed()) {
      response->add_warnings(where + " failed: " + disk.problem());
    } else if (disk.draining()) {
      // Somebody asked for it; `disk list` tells how far it is.
    } else if (!TakesNewChunks(disk)) {
      response->add_warnings(where + " is full: " + std::to_string(disk.free_bytes() >> 20) + " MiB free, of which " +
                             std::to_string(disk.reserve_bytes() >> 20) + " MiB are kept in reserve; it gets no new chunks");
    } else if (disk.total_bytes() > 0 &&
               (disk.free_bytes() - disk.reserve_bytes()) * 100 / disk.total_bytes() < kNearFullPercent) {
      response->add_warnings(where + " is nearly full: " + std::to_string(disk.free_bytes() >> 20) +
                             " MiB free");
    }
  }
  for (const proto::DiskRecord& record : server.roster) {
    if (record.missing() && !record.moved()) AddMissingDisk(server, record, status, response);
  }
  if (server.up && std::abs(server.clock_skew_ns) > deps.options.clock_skew_warning_ms * kNanosPerMilli) {
    response->add_warnings("the clock of " + ToString(server.id) + " differs by " +
                           std::to_string(server.clock_skew_ns / kNanosPerMilli) + " ms");
  }
}

void AddSlowServers(const ServerRegistry& servers, proto::StatusResponse* response) {
  std::map<ServerId, const LatencyWatch*> watched;
  for (const auto& [id, server] : servers.all()) {
    if (server.up) watched[id] = &server.latency;
  }
  const std::map<ServerId, std::string> slow = SlowServers(watched);
  for (proto::ServerStatus& server : *response->mutable_servers()) {
    const auto found = slow.find(ServerId(server.server()));
    if (found == slow.end()) continue;
    server.set_slow(found->second);
    response->add_warnings(ToString(found->first) + " is slow: " + found->second);
  }
}

void AddSecurityWarnings(const MetaReader& meta, const SecurityOptions& options,
                         proto::StatusResponse* response) {
  const proto::SecurityRecord record = LoadSecurityRecord(meta);
  if (record.mode() == proto::SECURITY_OPEN) {
    if (RestoreReport::ActiveIn(meta) && (options.secure || ReadClusterKey(options).ok())) {
      response->add_warnings(
          "the restored metadata is that of an OPEN cluster, which serves everybody: secure it with `cairn "
          "security enable` and `enforce`, or accept that with `cairn master changes --dismiss`");
    }
    return;
  }
  const auto key = ReadClusterKey(options);
  const Status usable = key.ok() ? UnsealAuthority(record, *key).status() : key.status();
  if (usable.ok()) return;
  response->add_warnings(EscapeInvalidUtf8(usable.message()) +
                         "; keep the master running, since it needs the key to start: put a copy back, or "
                         "fetch it with `cairn token create --role master` and `cairn join`");
}

}  // namespace

void StatusAdmin::FillStatus(proto::StatusResponse* response) {
  response->set_cluster_id(deps_.identity.cluster_id);
  response->set_incarnation(deps_.identity.incarnation);
  response->set_version(deps_.options.version);
  response->set_build(deps_.options.build);
  response->set_unix_ms(deps_.time.wall() / kNanosPerMilli);
  std::map<std::string, uint32_t> file_systems;
  for (const auto& [id, server] : deps_.servers.all()) AddServer(deps_, server, &file_systems, response);
  AddSlowServers(deps_.servers, response);
  if (auto quotas = QuotaStatusOf(deps_.meta)) *response->mutable_quotas() = *std::move(quotas);
  const ClusterSpace space = deps_.servers.Space();
  for (const PolicyUse& use : deps_.health.Policies()) *response->add_policies() = PolicyStatusOf(deps_.meta, deps_.servers, use);
  const proto::PolicyStatus& root = response->policies(0);
  *response->mutable_root_policy() = root.policy();
  response->set_raw_bytes(space.total_bytes);
  response->set_raw_free_bytes(space.free_bytes);
  response->set_usable_bytes(root.usable_bytes());
  response->set_usable_free_bytes(root.usable_free_bytes());
  const NamespaceCounters counters = CountersOf(deps_.meta);
  response->set_inodes(counters.inodes);
  response->set_chunks(counters.chunks);
  response->set_chunks_deleting(counters.deleting);
  const RepairManager::Counters repair = deps_.repair.counters();
  response->set_chunks_below_quorum(repair.below_quorum);
  response->set_chunks_below_policy(repair.below_policy);
  response->set_chunks_damaged(repair.damaged);
  response->set_scanning(deps_.repair.scanning());
  response->set_repairs_running(repair.running);
  response->set_repairs_queued(repair.queued);
  response->set_repaired_chunks(repair.repaired_chunks);
  response->set_repaired_bytes(repair.repaired_bytes);
  response->set_repaired_bytes_differing(repair.repaired_bytes_differing);
  for (const auto& [kind, count] : deps_.metrics.request_counts()) {
    const auto* field = proto::Request::descriptor()->FindFieldByNumber(kind);
    proto::OperationCount* one = response->add_operations();
    one->set_name(field == nullptr ? "unknown" : field->name());
    one->set_count(count);
  }
  deps_.rebalancer.FillStatus(response->mutable_rebalance());
  for (proto::CopyFlow& flow : deps_.repair.Flows()) *response->add_copy_flows() = std::move(flow);
  response->set_full_unix_seconds(deps_.capacity.FullAt(space.free_bytes));
  const TrashUse trash = TrashUseOf(deps_.meta);
  response->set_trash_files(trash.inodes);
  response->set_trash_bytes(trash.bytes);
  response->set_chunks_misplaced(repair.misplaced);
  response->set_chunks_against_policy(repair.against_policy);
  response->set_moved_chunks(repair.moved_chunks);
  response->set_moved_bytes(repair.moved_bytes);
  response->set_copy_bytes_per_second(repair.bytes_per_second);
  const EventRange range = EventRangeOf(deps_.meta);
  const uint64_t after =
      std::max(range.first, range.next > kRecentEvents ? range.next - kRecentEvents : 1) - 1;
  for (const NumberedEvent& event : EventsAfter(deps_.meta, after, kRecentEvents)) {
    *response->add_recent_events() = ToProto(event);
  }
  response->set_sessions(deps_.sessions.alive());
  response->set_read_leases(deps_.leases.read_leases());
  response->set_read_lease_budget(deps_.options.lease_budget);
  const proto::ClusterSettings settings = StoredSettings(deps_.meta);
  for (const Setting& setting : AllSettings()) {
    if (const auto value = SettingValue(settings, setting.name)) response->add_settings(std::string(setting.name) + "=" + setting.Format(*value));
  }
  response->set_courtesy_sessions(deps_.sessions.courtesy_count());
  for (const auto& [id, session] : deps_.sessions.all())
    response->set_requests_in_work(response->requests_in_work() + session.in_flight.size());
  for (const auto& [id, session] : deps_.sessions.all()) {
    if (session.channel != nullptr && session.client_name.starts_with(kGatewaySessionPrefix))
      response->add_s3_gateways(EscapeLine(session.client_name.substr(kGatewaySessionPrefix.size())));
  }
  for (const proto::PublicVolume& volume : PublicVolumes(deps_.meta)) *response->add_s3_public_volumes() = volume;
  response->set_grace_left_ms(static_cast<uint32_t>(deps_.sessions.GraceLeft(deps_.time.now()) / kNanosPerMilli));
  response->set_log_index(deps_.pipeline.log_index());
  response->set_durable_index(deps_.pipeline.durable_index());

  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.up || server.mode == proto::SERVER_REMOVED) continue;
    response->add_reasons(deps_.servers.DownReason(id, deps_.time.now()) + " (" + server.address + ")" +
                          (server.in_maintenance() ? ", in maintenance" : ""));
  }
  AddServerFindings(deps_.servers, deps_.sessions, response);
  AddClockFindings(deps_.sessions, deps_.options.clock_skew_warning_ms, response);
  AddPeerFindings(deps_.servers, deps_.time.now(), response);
  deps_.health.silent_writers().AddFindings(response);
  AddPolicyFindings(response);
  auto reason = [&](uint64_t count, const std::string& text) {
    if (count == 0) return;
    response->add_reasons(std::to_string(count) + text);
  };
  reason(repair.damaged, " chunks are damaged and wait for servers that have their data (cairn loss list)");
  reason(repair.below_quorum, " chunks have fewer current copies than their write quorum (cairn loss list names what cannot be repaired)");
  reason(repair.below_policy, " chunks have fewer current copies than their policy asks for");
  reason(repair.against_domain, " chunks violate their policy's failure domain (cairn fsck lists them)");
  reason(repair.against_class, " chunks violate their policy's storage class (cairn fsck lists them)");
  reason(repair.against_server_set, " chunks have copies outside their volume's servers (cairn fsck lists them)");
  reason(repair.against_quorum, " chunks violate their policy's write quorum (cairn fsck lists them)");
  deps_.health.FillStatus(response);
  if (response->rebalance().has_progress()) *response->add_jobs() = response->rebalance().progress();
  const proto::MasterGroupStatus group = master_group_ ? master_group_() : proto::MasterGroupStatus();
  // A new leader's counts are zero before its first scan; a command that waits for them must not take that for the end.
  if (group.has_etcd() && deps_.health.awaiting_scan()) response->set_scanning(true);
  if (response->grace_left_ms() > 0) {
    response->add_reasons(group.has_etcd() ? "the leader changed: writes wait for the clients to reconnect"
                                           : "the master restarted: writes wait for its earlier clients to reconnect");
    const auto& sessions = deps_.sessions.all();
    if (const auto missing = std::ranges::find_if(sessions, [](const auto& each) { return each.second.missing; }); missing != sessions.end())
      response->add_notes("session " + ToString(missing->first) + " has not reconnected yet; see `cairn session list`");
  }
  if (const std::string jump = deps_.health.ClockWarning(); !jump.empty()) {
    response->set_clock_jumped(true);
    response->add_warnings(jump);
  }
  const Status mutations = deps_.space.MutationsAllowed();
  if (!mutations.ok()) {
    response->add_warnings(mutations.message());
    response->add_reasons("the master refuses changes: its disk is nearly full");
  }
  if (!root.writable() || !mutations.ok()) {
    response->set_health("unavailable");
  } else {
    response->set_health(response->reasons().empty() ? "healthy" : "degraded");
  }
  deps_.metadata_admin.AddMetadataStatus(response);
  deps_.comparer.FillStatus(response);
  deps_.rollbacks.FillStatus(response);
  deps_.cold.FillStatus(response);
  AddSecurityWarnings(deps_.meta, deps_.options.security, response);
  AddTokenFindings(deps_.meta, deps_.time.wall() / kNanosPerSecond, response);
  deps_.volume_admin.List(response->mutable_volumes());
  AddSnapshotStatus(deps_.meta, deps_.time.TimeNow().seconds(), response);
  AddFeedStatus(deps_.meta, deps_.time.TimeNow().seconds(), response);
  AddConsumerStatus(deps_.meta, response);
  if (master_group_) AddMasterGroup(group, response);
  AddMachineFindings(deps_.machines, group, response);
}

void StatusAdmin::AddHistory(proto::StatusResponse* response) const {
  for (const auto& [hour, sample] : deps_.capacity.samples()) *response->add_history() = sample;
}

void StatusAdmin::RecordCapacity() {
  if (!deps_.capacity.TakeDue() || !deps_.space.MutationsAllowed().ok()) return;
  proto::StatusResponse status;
  FillStatus(&status);
  deps_.capacity.Record(status);
}

proto::Event ToProto(const NumberedEvent& event) {
  proto::Event out;
  out.set_number(event.number);
  out.set_unix_ms(static_cast<uint64_t>(event.record.when().seconds()) * 1000 +
                  event.record.when().nanos() / 1'000'000);
  out.set_severity(event.record.severity());
  out.set_kind(event.record.kind());
  out.set_text(EscapeInvalidUtf8(event.record.text()));
  out.set_server(event.record.server());
  out.set_chunk(event.record.chunk());
  out.set_inode(event.record.inode());
  out.set_operator_(EscapeInvalidUtf8(event.record.operator_()));
  return out;
}

}  // namespace cairn::master
