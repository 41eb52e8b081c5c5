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
#include "master/state/history_removal.h"
#include "master/state/mirrors.h"
#include "master/state/shown_ids.h"
#include "master/state/snapshots.h"

namespace cairn::master {
namespace {

constexpr int64_t kSizeSliceNanos = 2 * kNanosPerMilli;
constexpr int kSizeSlicesPerReply = 100;

}  // namespace

bool ListSnapshotsOp::CountSizes(const std::vector<proto::SnapshotRecord>& snapshots) {
  const int64_t until_ns = deps_.time.clock().NowNanos() + kSizeSliceNanos;
  for (const proto::SnapshotRecord& record : snapshots) {
    if (record.id() < cursor_.snapshot() || record.state() != proto::SNAPSHOT_READY) continue;
    if (record.id() > cursor_.snapshot()) cursor_.clear_within();
    for (bool complete = false; !complete;) {
      UniqueBytes count{.cursor = cursor_.within()};
      complete = CountUniqueBytes(deps_.meta, record, &count);
      unique_bytes_[record.id()] += count.bytes;
      cursor_.set_snapshot(record.id() + (complete ? 1 : 0));
      cursor_.set_within(complete ? std::string() : count.cursor);
      if (deps_.time.clock().NowNanos() >= until_ns) return false;
    }
  }
  return true;
}

Progress ListSnapshotsOp::Run() {
  const std::vector<proto::SnapshotRecord> snapshots = SnapshotsOf(deps_.meta, volume());
  const bool counted = !call_.list().has_sizes() || CountSizes(snapshots);
  if (!counted && ++slices_ < kSizeSlicesPerReply) {
    WakeAfter(2 * kSizeSliceNanos);
    return Progress::kWaiting;
  }
  proto::SnapshotReply reply;
  proto::SnapshotList* list = reply.mutable_list();
  if (!counted) *list->mutable_more_sizes() = cursor_;
  const std::string directory = (volume() == 0 ? "" : VolumePathOf(deps_.meta, volume())) + "/" +
                                SnapshotsDirectoryName(deps_.meta, volume());
  for (const proto::SnapshotRecord& record : snapshots) {
    if (record.state() == proto::SNAPSHOT_REMOVING) list->set_removing(list->removing() + 1);
    if (record.state() != proto::SNAPSHOT_READY) continue;
    proto::SnapshotInfo* info = list->add_snapshots();
    *info->mutable_record() = record;
    info->set_root(ShownInode(deps_.meta, record.id(), InodeId(call_.root())).value());
    info->set_unique_bytes(unique_bytes_[record.id()]);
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
  const Result<TakeProgress> progress = taker_.Take(wanted, Actor());
  if (!progress.ok()) return Fail(progress.status());
  return progress->done ? AnswerWhenDurable() : Unfinished("waiting: " + progress->text);
}

Progress RemoveSnapshotOp::Run() {
  const auto snapshot = SnapshotById(deps_.meta, volume(), call_.remove().id());
  if (!snapshot || snapshot->state() != proto::SNAPSHOT_READY) return AnswerWhenDurable();  // a repeat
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

}  // namespace cairn::master
