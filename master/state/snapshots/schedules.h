// The stored schedules of snapshots, and administrators' holds.
//
// Thread-safety: as the reader.
#pragma once

#include <string>
#include <vector>

#include "master/state/snapshots/snapshots.h"

namespace cairn::master {

std::string ScheduleKey(uint64_t volume, std::string_view name);  // in Family::kMeta
// By volume, then name.
std::vector<proto::SnapshotSchedule> AllSchedules(const MetaReader& meta);
std::vector<proto::SnapshotSchedule> SchedulesOf(const MetaReader& meta, uint64_t volume);

bool ScheduleIsOnHold(const MetaReader& meta, uint64_t volume, std::string_view name);
// Itself, or through its schedule.
bool IsOnHold(const MetaReader& meta, const proto::SnapshotRecord& snapshot);
bool VolumeHasHolds(const MetaReader& meta, uint64_t volume);

}  // namespace cairn::master
