#include "master/snapshots/schedule_runner.h"

#include <algorithm>
#include <array>
#include <ctime>
#include <memory>

#include "common/escape.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/space_guard.h"
#include "master/recovery/restore_report.h"
#include "master/runtime/scheduler.h"
#include "master/snapshots/snapshot_commits.h"
#include "master/snapshots/snapshot_remover.h"
#include "master/snapshots/snapshot_taker.h"
#include "master/state/records.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxSchedulesPerVolume = 8;
constexpr size_t kMaxScheduleNameBytes = 64;
constexpr uint64_t kMaxScheduleSeconds = 366 * 24 * 3600;
constexpr int64_t kScheduleRetrySeconds = 60;
constexpr int64_t kSchedulePollNanos = 20 * kNanosPerMilli;
constexpr int kScheduleStartsPerTick = 4;  // at midnight, all are due

// Also after the clock was set back by more than an interval, which must not suspend the schedule.
bool ScheduleIsDue(const proto::SnapshotSchedule& schedule, int64_t now_s) {
  const auto every = static_cast<int64_t>(schedule.every_seconds());
  const int64_t last = schedule.last_taken();
  return last == 0 || now_s / every > last / every || now_s < last - every;
}

proto::SnapshotRecord ScheduledSnapshot(const proto::SnapshotSchedule& schedule, time_t now_s) {
  tm utc{};
  gmtime_r(&now_s, &utc);
  std::array<char, 32> stamp{};
  const size_t length = strftime(stamp.data(), stamp.size(), "-%Y%m%dT%H%M%SZ", &utc);
  const Uuid guid = Uuid::Random();
  proto::SnapshotRecord record;
  record.set_volume(schedule.volume());
  record.set_name(schedule.name() + std::string(stamp.data(), length));
  record.set_guid(&guid, sizeof guid);
  record.set_schedule(schedule.name());
  return record;
}

}  // namespace

// Takes one snapshot, and then removes the schedule's oldest.
class ScheduleRunner::Run final : public Operation {
 public:
  Run(ScheduleRunner& owner, const proto::SnapshotSchedule& schedule, int64_t now_s)
      : owner_(owner), deps_(owner.deps_), wanted_(ScheduledSnapshot(schedule, now_s)), began_s_(now_s) {}

  Progress Step() override {
    const auto found = owner_.entries_.find(ScheduleKey(wanted_.volume(), wanted_.schedule()));
    if (found == owner_.entries_.end() || found->second.run != id) return Progress::kFinished;
    const bool more = taken_ ? RemoveOldest(found->second.schedule) : Take(found->second);
    if (!more) return Progress::kFinished;
    deps_.scheduler.WakeAt(deps_.time.clock().NowNanos() + kSchedulePollNanos, id);
    return Progress::kWaiting;
  }

 private:
  bool Take(Entry& entry) {
    const Result<TakeProgress> progress =
        owner_.taker_.Take(wanted_, "schedule " + EncodeName(wanted_.schedule()));
    if (progress.ok() && !progress->done) return true;
    taken_ = progress.ok();
    if (taken_) {
      entry.schedule.set_last_taken(began_s_);
      entry.schedule.clear_failure();
    } else {
      if (entry.schedule.failure().empty()) {
        deps_.events.Add(Severity::kWarning, "snapshot.overdue",
                         "the scheduled " + SnapshotTitle(deps_.meta, wanted_) +
                             " failed: " + progress.status().message());
      }
      entry.schedule.set_failure(progress.status().message());
      const auto every = static_cast<int64_t>(entry.schedule.every_seconds());
      entry.not_before_ns = deps_.time.now() + std::min(every, kScheduleRetrySeconds) * kNanosPerSecond;
    }
    owner_.Store(entry.schedule);
    return taken_;
  }

  bool RemoveOldest(const proto::SnapshotSchedule& schedule) {
    std::vector<proto::SnapshotRecord> own = SnapshotsOf(deps_.meta, schedule.volume());
    std::erase_if(own, [&](const proto::SnapshotRecord& each) {
      return each.state() != proto::SNAPSHOT_READY || each.schedule() != schedule.name() || each.held();
    });
    // Those of a restored backup wait for the review: a hold or a longer retention set since is forgotten.
    const size_t spared = RestoreReport::ActiveIn(deps_.meta) ? schedule.keep() : 0;
    for (size_t i = spared; i + schedule.keep() < own.size(); ++i) {
      if (owner_.remover_.Remove(own[i], id).ok()) return true;  // one in use is left to a later run
    }
    return false;
  }

  ScheduleRunner& owner_;
  const SnapshotDeps& deps_;
  const proto::SnapshotRecord wanted_;
  const int64_t began_s_;
  bool taken_ = false;
};

void ScheduleRunner::Start() {
  for (const proto::SnapshotSchedule& schedule : AllSchedules(deps_.meta))
    entries_[ScheduleKey(schedule.volume(), schedule.name())].schedule = schedule;
}

void ScheduleRunner::Tick() {
  if (deps_.sessions.InGrace(deps_.time.now())) return;
  const int64_t now_s = deps_.time.wall() / kNanosPerSecond;
  std::vector<Entry*> due;
  for (auto& [key, entry] : entries_) {
    if (ScheduleIsDue(entry.schedule, now_s) && deps_.time.now() >= entry.not_before_ns &&
        deps_.scheduler.FindOperation<Operation>(entry.run) == nullptr)
      due.push_back(&entry);
  }
  std::ranges::stable_sort(due, {}, &Entry::run);  // whose last turn is longest ago
  due.resize(std::min<size_t>(due.size(), kScheduleStartsPerTick));
  for (Entry* entry : due) {
    const uint64_t volume = entry->schedule.volume();
    if (volume == 0 || VolumeById(deps_.meta, volume)) {
      entry->run = deps_.scheduler.StartOperation(std::make_unique<Run>(*this, entry->schedule, now_s));
    } else {
      Remove(volume, entry->schedule.name());
    }
  }
}

Status ScheduleRunner::Check(uint64_t volume, const proto::SnapshotSchedule& wanted) const {
  const auto refuse = [](const std::string& why) { return Status(StatusCode::kInvalidArgument, why); };
  if (!CheckName(wanted.name()).ok() || wanted.name().size() > kMaxScheduleNameBytes)
    return refuse("a schedule's name has 1 to 64 bytes, no '/', and is not '.' or '..'");
  if (wanted.every_seconds() == 0 || wanted.every_seconds() > kMaxScheduleSeconds)
    return refuse("a schedule's interval is between 1 second and 366 days");
  if (wanted.keep() == 0) return refuse("a schedule keeps at least one snapshot");
  uint64_t schedules = 1;
  uint64_t kept = wanted.keep();
  for (const proto::SnapshotSchedule& other : SchedulesOf(deps_.meta, volume)) {
    if (other.name() == wanted.name()) continue;
    ++schedules;
    kept += other.keep();
  }
  if (schedules > kMaxSchedulesPerVolume)
    return refuse("a volume has at most " + std::to_string(kMaxSchedulesPerVolume) +
                  " schedules: remove one");
  // Each takes a new snapshot before it removes an old one.
  if (const uint64_t room = kMaxSnapshotsPerVolume - schedules; kept > room) {
    return refuse("the volume's schedules would keep " + std::to_string(kept) + " snapshots, but at most " +
                  std::to_string(room) + " fit: lower --keep");
  }
  return deps_.space.MutationsAllowed();
}

Status ScheduleRunner::Set(uint64_t volume, const proto::SnapshotSchedule& wanted) {
  CAIRN_RETURN_IF_ERROR(Check(volume, wanted));
  Entry& entry = entries_[ScheduleKey(volume, wanted.name())];
  entry.schedule.set_volume(volume);
  entry.schedule.set_name(wanted.name());
  entry.schedule.set_every_seconds(wanted.every_seconds());
  entry.schedule.set_keep(wanted.keep());
  entry.not_before_ns = 0;
  Store(entry.schedule);
  return Status::Ok();
}

bool ScheduleRunner::Remove(uint64_t volume, const std::string& name) {
  const std::string key = ScheduleKey(volume, name);
  if (entries_.erase(key) == 0) return false;
  deps_.pipeline.Delete(Family::kMeta, key);
  return true;
}

bool ScheduleRunner::SetHold(uint64_t volume, const std::string& name, bool held) {
  const auto found = entries_.find(ScheduleKey(volume, name));
  if (found == entries_.end()) return false;
  found->second.schedule.set_held(held);
  Store(found->second.schedule);
  return true;
}

void ScheduleRunner::Store(const proto::SnapshotSchedule& schedule) {
  deps_.pipeline.Put(Family::kMeta, ScheduleKey(schedule.volume(), schedule.name()),
                     schedule.SerializeAsString());
}

}  // namespace cairn::master
