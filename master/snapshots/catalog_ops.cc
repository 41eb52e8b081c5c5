#include "master/snapshots/catalog_ops.h"

#include <string>

#include "common/escape.h"
#include "common/quantity.h"
#include "master/log/event_log.h"
#include "master/runtime/round_clock.h"
#include "master/sessions/volume_gate.h"
#include "master/snapshots/schedule_runner.h"
#include "master/snapshots/snapshot_commits.h"
#include "master/snapshots/snapshot_remover.h"
#include "master/snapshots/snapshot_taker.h"
#include "master/state/snapshots/alterations.h"
#include "master/state/snapshots/history_removal.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/snapshots/snapshot_quota.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/mirrors.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr int64_t kSizePollNanos = 4 * kNanosPerMilli;
constexpr int64_t kSizeReplyNanos = 500 * kNanosPerMilli;

}  // namespace

Progress ListSnapshotsOp::Run() {
  // A time that another master named may lie ahead.
  const int64_t named_ns = call_.list().sizes().asked_ns();
  const int64_t asked_ns = named_ns == 0 ? arrived_ns_ : std::min(named_ns, arrived_ns_);
  const SnapshotSpace* space = call_.list().has_sizes() ? meter_.Measure(volume(), asked_ns) : nullptr;
  const bool counting = call_.list().has_sizes() && space == nullptr;
  if (counting && deps_.time.now() - arrived_ns_ < kSizeReplyNanos) {
    WakeAfter(kSizePollNanos);
    return Progress::kWaiting;
  }
  const std::vector<proto::SnapshotRecord> snapshots = SnapshotsOf(deps_.meta, volume());
  proto::SnapshotReply reply;
  proto::SnapshotList* list = reply.mutable_list();
  if (counting) list->mutable_more_sizes()->set_asked_ns(asked_ns);
  if (space != nullptr) list->set_snapshot_bytes(space->bytes);
  list->set_snapshot_quota_bytes(SnapshotQuotaOf(deps_.meta, volume()).bytes);
  const std::string directory = (volume() == 0 ? "" : VolumePathOf(deps_.meta, volume())) + "/" +
                                SnapshotsDirectoryName(deps_.meta, volume());
  for (const proto::SnapshotRecord& record : snapshots) {
    if (record.state() == proto::SNAPSHOT_REMOVING) list->set_removing(list->removing() + 1);
    if (record.state() != proto::SNAPSHOT_READY) continue;
    proto::SnapshotInfo* info = list->add_snapshots();
    *info->mutable_record() = record;
    info->set_root(ShownInode(deps_.meta, record.id(), InodeId(call_.root())).value());
    if (space != nullptr && space->unique_bytes.contains(record.id()))
      info->set_unique_bytes(space->unique_bytes.at(record.id()));
    for (const std::string& guid : FormerGuids(deps_.meta, record)) info->add_former_guids(guid);
    info->set_held(IsOnHold(deps_.meta, record));
    info->set_path(directory + "/" + record.name());
  }
  for (proto::SnapshotSchedule& schedule : SchedulesOf(deps_.meta, volume()))
    *list->add_schedules() = std::move(schedule);
  return Answer(reply);
}

Progress CreateSnapshotOp::Run() {
  proto::SnapshotRecord wanted;
  wanted.set_volume(volume());
  wanted.set_name(call_.create().name());
  wanted.set_guid(call_.create().guid());
  const Result<TakeProgress> progress = taker_.Take(wanted, Actor(), asker());
  if (!progress.ok()) return Fail(progress.status());
  return progress->done ? AnswerWhenDurable() : Unfinished("waiting: " + progress->text);
}

Progress RemoveSnapshotOp::Run() {
  const auto snapshot = SnapshotById(deps_.meta, volume(), call_.remove().id());
  if (!snapshot || snapshot->state() != proto::SNAPSHOT_READY) return AnswerWhenDurable();  // a repeat
  if (IsOnHold(deps_.meta, *snapshot)) {
    return Fail({StatusCode::kNotPermitted,
                 SnapshotTitle(deps_.meta, *snapshot) +
                     " is on hold: an administrator can lift that with `cairn snapshot release" +
                     (snapshot->held() ? "`" : " --schedule`")});
  }
  const Result<bool> removed = remover_.Remove(*snapshot, id);
  if (!removed.ok()) return Fail(removed.status());
  if (!*removed) {
    return Unfinished(deps_.gate.IsClosing(volume()) ? "waiting: the volume is being restored or received"
                                                     : "waiting: clients are updating their caches");
  }
  if (IsMirrorSnapshot(deps_.meta, volume(), snapshot->name())) return AnswerWhenDurable();  // routine
  deps_.events.Add(Severity::kInfo, "snapshot.removed", SnapshotTitle(deps_.meta, *snapshot) + " was removed",
                   {.by = Actor()});
  return AnswerWhenDurable();
}

Progress ScheduleSnapshotsOp::Run() {
  const proto::SnapshotSchedule& schedule = call_.schedule().schedule();
  std::string text = "schedule " + EncodeName(schedule.name()) + " of " + VolumePathOf(deps_.meta, volume());
  if (ScheduleIsOnHold(deps_.meta, volume(), schedule.name()))
    return Fail(
        {StatusCode::kNotPermitted,
         text + " is on hold: an administrator can lift that with `cairn snapshot release --schedule`"});
  if (call_.schedule().remove()) {
    if (!schedules_.Remove(volume(), schedule.name())) return AnswerWhenDurable();  // a repeat
    text += " was removed";
  } else {
    if (const Status set = schedules_.Set(volume(), schedule); !set.ok()) return Fail(set);
    text += " takes a snapshot every " + ExactDuration(schedule.every_seconds() * kMillisPerSecond) +
            " and keeps " + std::to_string(schedule.keep());
  }
  deps_.events.Add(Severity::kInfo, "snapshot.schedule", text, {.by = Actor()});
  return AnswerWhenDurable();
}

Progress HoldSnapshotsOp::Run() {
  const proto::HoldRequest& hold = call_.hold();
  if (!HasSharing(deps_.meta))
    return Fail({StatusCode::kNotSupported, "holds need feature level 7: run `cairn feature-level raise`"});
  std::string title = "schedule " + EncodeName(hold.schedule().substr(0, kMaxNameBytes)) + " of " +
                      VolumePathOf(deps_.meta, volume());
  if (hold.has_schedule()) {
    if (!schedules_.SetHold(volume(), hold.schedule(), hold.held()))
      return Fail({StatusCode::kNotFound, "there is no " + title + "; see `cairn snapshot schedule PATH`"});
  } else {
    auto snapshot = SnapshotById(deps_.meta, volume(), hold.snapshot());
    if (!snapshot || snapshot->state() != proto::SNAPSHOT_READY)
      return Fail({StatusCode::kNotFound, "the volume has no such snapshot; see `cairn snapshot list`"});
    title = SnapshotTitle(deps_.meta, *snapshot);
    snapshot->set_held(hold.held());
    deps_.pipeline.Write([&](MetaTxn* txn) { SaveSnapshot(txn, *snapshot); });
  }
  deps_.events.Add(Severity::kInfo, "snapshot.hold",
                   title + (hold.held() ? " was put on hold" : " was released"), {.by = Actor()});
  return AnswerWhenDurable();
}

}  // namespace cairn::master
