#include "master/snapshots/snapshot_status.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "common/escape.h"
#include "master/snapshots/schedule_runner.h"
#include "master/snapshots/snapshot_op.h"
#include "master/state/snapshots/snapshot_quota.h"
#include "master/state/snapshots/snapshot_tally.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/mirrors.h"

namespace cairn::master {
namespace {

constexpr uint64_t kMirrorSlackSeconds = 300;
constexpr int64_t kMirrorSilentSeconds = 60;
constexpr size_t kMostSnapshotWarnings = 10;

const char* MirrorStateOf(const proto::MirrorLink& link) {
  if (!link.error().empty()) return "failed";
  const uint64_t every = link.every_seconds();
  if (every != 0 && link.lag_seconds() > 2 * every + kMirrorSlackSeconds) return "late";
  if (link.sending()) return "sending";
  return link.snapshot().empty() ? "new" : "ok";
}

void AddMirrorWarnings(const proto::VolumeSnapshots& volume, std::vector<std::string>* warnings) {
  for (const proto::MirrorLink& link : volume.mirrors()) {
    const std::string mirror =
        "the mirror of " + volume.path() + (link.incoming() ? " from " : " to ") + EscapeLine(link.peer());
    if (link.state() == "failed") warnings->push_back(mirror + " failed: " + EscapeLine(link.error()));
    if (link.state() != "late") continue;
    warnings->push_back(
        mirror + " is " + std::to_string(link.lag_seconds() / 60) + " minutes behind" +
        (link.sending() ? ", and still sending" : ": check that `cairn mirror run` is running"));
  }
}

}  // namespace

proto::VolumeSnapshots DescribeMirrors(const MetaReader& meta, uint64_t volume, int64_t now_seconds) {
  proto::VolumeSnapshots shown;
  shown.set_id(volume);
  shown.set_path(VolumePathOf(meta, volume));
  shown.set_read_only(IsReadOnlyVolume(meta, volume));
  const proto::MirrorRecord record = LoadMirrors(meta, volume);
  for (const proto::MirrorRecord::End& end : record.ends()) {
    proto::MirrorLink& link = *shown.add_mirrors();
    link = end.link();
    const int64_t since = link.snapshot().empty() ? end.began_unix_seconds() : link.synced_unix_seconds();
    link.set_lag_seconds(static_cast<uint64_t>(std::max<int64_t>(now_seconds - since, 0)));
    if (now_seconds - end.reported_unix_seconds() > kMirrorSilentSeconds) link.set_sending(false);
    link.set_state(MirrorStateOf(link));
  }
  return shown;
}

void AddSnapshotStatus(const MetaReader& meta, int64_t now_seconds, proto::StatusResponse* status) {
  std::vector<std::string> warnings;
  std::map<uint64_t, uint32_t> failing;  // has every volume with a schedule
  for (const proto::SnapshotSchedule& schedule : AllSchedules(meta)) {
    uint32_t& count = failing[schedule.volume()];
    if (schedule.failure().empty()) continue;
    ++count;
    warnings.push_back(EscapeInvalidUtf8("the snapshot schedule '" + EncodeName(schedule.name()) + "' of " +
                                         VolumePathOf(meta, schedule.volume()) +
                                         " failed: " + schedule.failure()));
  }
  const auto add = [&](uint64_t volume) {
    proto::VolumeSnapshots shown = DescribeMirrors(meta, volume, now_seconds);
    const SnapshotTally tally = LoadSnapshotTally(meta, volume);
    shown.set_count(static_cast<uint32_t>(tally.count));
    shown.set_newest_unix_seconds(tally.newest_unix_seconds);
    if (shown.count() == 0 && shown.mirrors().empty() && !shown.read_only() && !failing.contains(volume))
      return;
    shown.set_failing_schedules(failing[volume]);
    shown.set_snapshot_bytes(LoadSnapshotBytes(meta, volume));
    shown.set_snapshot_quota_bytes(SnapshotQuotaOf(meta, volume).bytes);
    AddMirrorWarnings(shown, &warnings);
    *status->add_snapshots() = std::move(shown);
  };
  add(0);
  for (const proto::VolumeInfo& volume : status->volumes()) add(volume.id());
  for (size_t i = 0; i < std::min(warnings.size(), kMostSnapshotWarnings); ++i)
    status->add_warnings(warnings[i]);
  if (warnings.size() > kMostSnapshotWarnings)
    status->add_warnings(std::to_string(warnings.size() - kMostSnapshotWarnings) +
                         " more schedules or mirrors need attention");
}

proto::SnapshotsResponse DescribeSnapshots(const MetaReader& meta, uint64_t volume,
                                           const SnapshotSpace* space) {
  proto::SnapshotsResponse response;
  for (const proto::SnapshotRecord& snapshot : SnapshotsOf(meta, volume)) {
    if (snapshot.state() != proto::SNAPSHOT_READY) continue;
    proto::SnapshotsResponse::Snapshot& shown = *response.add_snapshots();
    shown.set_name(EncodeName(snapshot.name()));
    shown.set_created_unix_seconds(snapshot.created().seconds());
    shown.set_schedule(EncodeName(snapshot.schedule()));
    shown.set_received(snapshot.received());
    shown.set_id(snapshot.id());
    shown.set_held(IsOnHold(meta, snapshot));
    if (space != nullptr)
      shown.set_unique_bytes(
          space->unique_bytes.contains(snapshot.id()) ? space->unique_bytes.at(snapshot.id()) : 0);
  }
  for (const proto::SnapshotSchedule& schedule : SchedulesOf(meta, volume)) {
    proto::SnapshotsResponse::Schedule& shown = *response.add_schedules();
    shown.set_name(EncodeName(schedule.name()));
    shown.set_every_seconds(schedule.every_seconds());
    shown.set_keep(schedule.keep());
    shown.set_held(schedule.held());
    shown.set_failure(EscapeInvalidUtf8(schedule.failure()));
  }
  return response;
}

}  // namespace cairn::master
