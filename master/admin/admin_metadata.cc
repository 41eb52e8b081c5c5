// The state of the metadata as a whole: its history, feature level, backups, and the report of a restore.
#include "master/admin/admin_metadata.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "common/escape.h"
#include "master/access/rights.h"
#include "master/copies/copy_status.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/recovery/backup_schedule.h"
#include "master/recovery/history_gate.h"
#include "master/recovery/lineage.h"
#include "master/recovery/restore_report.h"
#include "master/repair/replica_audit.h"
#include "master/servers/server_registry.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/state/tenants/usage_ledger.h"
#include "master/store/feature_level.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

void AddMetadataWarnings(proto::StatusResponse* response) {
  const proto::MetadataStatus& status = response->metadata();
  if (status.held_replicas() != 0) {
    response->add_warnings(
        fmt::format("{} replicas belong to no file and are kept until you approve their erasure: see `cairn "
                    "quarantine list`",
                    status.held_replicas()));
  }
  if (status.quarantined_replicas() != 0 &&
      response->chunks_below_quorum() + response->chunks_damaged() != 0) {
    response->add_warnings(
        fmt::format("{} replicas are in quarantine while chunks lack copies: `cairn quarantine restore` "
                    "brings back those that belong to a file",
                    status.quarantined_replicas()));
  }
  if (status.changed_files() != 0) {
    response->add_warnings(
        fmt::format("older metadata was restored, and {} files changed or may have changed since: see `cairn "
                    "master changes`",
                    status.changed_files()));
  }
  if (!status.backup_error().empty())
    response->add_warnings("the scheduled backup failed: " + status.backup_error());
}

}  // namespace

void MetadataAdmin::AddMetadataStatus(proto::StatusResponse* response) {
  proto::MetadataStatus* status = response->mutable_metadata();
  const HistoryGate& gate = deps_.gate;
  status->set_history(gate.open()                                    ? "confirmed"
                      : gate.state() == HistoryGate::State::kWaiting ? "waiting"
                                                                     : "conflict");
  response->set_security(std::string(security::ModeName(SecurityModeOf(deps_.meta))));
  status->set_history_detail(gate.Reason());
  status->set_feature_level(FeatureLevel(deps_.meta));
  status->set_max_feature_level(kMaxFeatureLevel);
  for (const auto& [id, server] : deps_.servers.all()) {
    if (!server.up) continue;
    for (const proto::DiskInfo& disk : server.disks)
      status->set_quarantined_replicas(status->quarantined_replicas() + disk.quarantined_chunks());
  }
  status->set_held_replicas(deps_.audit.strays().held());
  status->set_changed_files(deps_.restore_report.files());
  status->set_backup_interval_seconds(deps_.backups.interval_seconds);
  status->set_last_backup_unix_seconds(deps_.backups.last_unix_seconds);
  status->set_backup_error(EscapeInvalidUtf8(deps_.backups.error));
  AddMetadataWarnings(response);
  if (gate.open() && status->feature_level() >= kCopiesFeatureLevel)
    AddCopyStatus(deps_.copies, deps_.restore_report.active(), response);
  if (deps_.restore_report.active() && deps_.backups.interval_seconds != 0) {
    response->add_warnings(
        "old backups are kept until you confirm the restore with `cairn master changes --dismiss`");
  }
  if (status->quarantined_replicas() != 0 && response->usable_free_bytes() < response->usable_bytes() / 10) {
    response->add_warnings(
        "replicas in quarantine take space until they expire: see `cairn quarantine list` and the "
        "chunkserver's --quarantine-s");
  }
  if (gate.other_cluster() && deps_.servers.all().empty()) {
    response->add_reasons(
        "chunkservers of cluster " + gate.other_cluster().ToString() +
        " were refused, because this master began a new cluster on an empty data "
        "directory: start it on the right one, or restore a backup. If it was meant to join "
        "another master, see \"From one master to several\" in docs/operations/install-by-hand.md");
  }
  if (gate.open()) return;
  // Replace the other reasons: servers look down and chunks lack replicas only because the gate is closed.
  response->set_health("unavailable");
  response->clear_reasons();
  response->add_reasons(status->history_detail());
  response->set_grace_left_ms(0);
}

void MetadataAdmin::AnswerFeatureLevel(const proto::FeatureLevelRequest& request,
                                       std::function<void(proto::FeatureLevelResponse)> done) {
  proto::FeatureLevelResponse response;
  response.set_feature_level(FeatureLevel(deps_.meta));
  response.set_max_feature_level(kMaxFeatureLevel);
  if (response.feature_level() == kMaxFeatureLevel) return done(response);
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.mode == proto::SERVER_REMOVED ||
        AbilitiesOf(deps_.meta, id).max_feature_level >= kMaxFeatureLevel)
      continue;
    response.add_blockers(deps_.servers.Describe(id) + (server.up
                                                            ? " runs an older release"
                                                            : " is down and was not seen with this release"));
  }
  const proto::MasterGroupStatus group = group_ ? group_() : proto::MasterGroupStatus();
  for (const proto::MasterStatus& master : group.masters()) {
    if (master.max_feature_level() < kMaxFeatureLevel)
      response.add_blockers("master " + master.name() + " runs an older release");
  }
  if (!request.raise()) return done(response);
  if (!response.blockers().empty()) {
    *response.mutable_status() = ToProto(
        Status(StatusCode::kFailedPrecondition,
               fmt::format("the feature level stays at {}: {}; upgrade or remove every older server first",
                           response.feature_level(), fmt::join(response.blockers(), ", "))));
    return done(response);
  }
  deps_.pipeline.Write([&](MetaTxn* txn) { SetFeatureLevel(txn, kMaxFeatureLevel); });
  deps_.pipeline.Write(UsageLedger::Start);
  deps_.events.Add(
      Severity::kInfo, "feature-level.raised",
      fmt::format("the feature level was raised from {} to {}", response.feature_level(), kMaxFeatureLevel),
      {.by = request.operator_()});
  response.set_feature_level(kMaxFeatureLevel);
  deps_.pipeline.WhenDurable(deps_.pipeline.log_index(),
                             [done = std::move(done), response] { done(response); });
}

proto::RestoreChangesResponse MetadataAdmin::AnswerRestoreChanges(
    const proto::RestoreChangesRequest& request) {
  proto::RestoreChangesResponse response;
  RestoreReport& report = deps_.restore_report;
  response.set_restored(report.active());
  if (!report.active()) return response;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.mode != proto::SERVER_REMOVED && !deps_.audit.Audited(id))
      response.add_not_reported(ToString(id));
  }
  if (request.dismiss() && !response.not_reported().empty()) {
    *response.mutable_status() = ToProto(
        Status(StatusCode::kFailedPrecondition,
               fmt::format(
                   "the list is not complete before {} reported; start them, or remove them if they are gone",
                   fmt::join(response.not_reported(), ", "))));
  } else if (request.dismiss()) {
    response.set_next(report.Dismiss(InodeId(request.after())).value());
    if (!report.active()) {
      deps_.events.Add(Severity::kInfo, "restore.dismissed",
                       "the list of files that changed since the backup was dismissed",
                       {.by = request.operator_()});
    }
  } else {
    const RestoreReport::Page page = report.List(InodeId(request.after()));
    response.set_next(page.next.value());
    for (const auto& [inode, change] : page.files) {
      proto::ChangedFile* file = response.add_files();
      file->set_inode(inode.value());
      file->set_path(PathOf(ShownReader(deps_.meta), inode));
      file->set_change(ChangeName(change));
      file->set_detail(ChangeDetail(change));
    }
  }
  return response;
}

}  // namespace cairn::master
