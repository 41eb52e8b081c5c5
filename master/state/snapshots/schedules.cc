#include "master/state/snapshots/schedules.h"

#include <algorithm>

#include "master/state/keys.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

constexpr std::string_view kSchedulePrefix = "snapshot-schedule/";

std::vector<proto::SnapshotSchedule> SchedulesUnder(const MetaReader& meta, std::string_view prefix) {
  std::vector<proto::SnapshotSchedule> schedules;
  for (auto it = meta.Scan(Family::kMeta, prefix, KeyAfter(prefix)); it->Valid(); it->Next())
    CAIRN_CHECK(schedules.emplace_back().ParseFromString(std::string(it->value())),
                "a stored schedule cannot be parsed");
  return schedules;
}

}  // namespace

std::string ScheduleKey(uint64_t volume, std::string_view name) {
  return keys::Key(kSchedulePrefix, volume, name);
}

std::vector<proto::SnapshotSchedule> AllSchedules(const MetaReader& meta) {
  return SchedulesUnder(meta, kSchedulePrefix);
}

std::vector<proto::SnapshotSchedule> SchedulesOf(const MetaReader& meta, uint64_t volume) {
  return SchedulesUnder(meta, ScheduleKey(volume, ""));
}

bool ScheduleIsOnHold(const MetaReader& meta, uint64_t volume, std::string_view name) {
  const auto schedule = name.empty()
                            ? std::nullopt
                            : Load<proto::SnapshotSchedule>(meta, Family::kMeta, ScheduleKey(volume, name));
  return schedule && schedule->held();
}

bool IsOnHold(const MetaReader& meta, const proto::SnapshotRecord& snapshot) {
  return snapshot.held() || ScheduleIsOnHold(meta, snapshot.volume(), snapshot.schedule());
}

bool VolumeHasHolds(const MetaReader& meta, uint64_t volume) {
  return std::ranges::any_of(SchedulesOf(meta, volume), &proto::SnapshotSchedule::held) ||
         std::ranges::any_of(SnapshotsOf(meta, volume), &proto::SnapshotRecord::held);
}

}  // namespace cairn::master
