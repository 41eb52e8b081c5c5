#include "common/disk_rules.h"

#include <algorithm>
#include <map>
#include <set>

#include "common/move_room.h"

namespace cairn {
namespace {

// Takes `bytes` off the fullest disks (sign 1) or adds them to the emptiest (-1), so that those end level.
void LevelDisks(const std::vector<DiskFill>& disks, std::vector<size_t> group, double bytes, double sign,
                std::vector<int64_t>* given) {
  const auto height = [&](size_t i) { return sign * disks[i].ratio(); };
  std::ranges::sort(group, std::greater(), height);
  double used = -bytes;
  double capacity = 0;
  size_t count = 0;
  for (; count < group.size() && (count == 0 || height(group[count]) > used / capacity); ++count) {
    used += sign * static_cast<double>(disks[group[count]].used_bytes);
    capacity += static_cast<double>(disks[group[count]].capacity_bytes);
  }
  group.resize(count);
  for (const size_t i : group) {
    (*given)[i] += static_cast<int64_t>(sign * (height(i) - used / capacity) *
                                        static_cast<double>(disks[i].capacity_bytes));
  }
}

}  // namespace

uint64_t RoomForDiskMoves(const std::vector<DiskRoom>& targets) {
  std::set<std::string_view> counted;
  uint64_t room = 0;
  for (const DiskRoom& disk : targets) {
    if (disk.file_system.empty() || counted.insert(disk.file_system).second)
      room += RoomForMoves(disk.free_bytes, disk.reserve_bytes, disk.total_bytes);
  }
  return room;
}

uint64_t RoomBesideTrash(const std::vector<DiskRoom>& staying, uint64_t trash_margin_bytes) {
  std::set<std::string_view> counted;
  uint64_t free = 0;
  for (const DiskRoom& disk : staying) {
    if (disk.file_system.empty() || counted.insert(disk.file_system).second) free += disk.above_reserve();
  }
  return free - std::min(free, trash_margin_bytes);
}

bool HasTag(std::string_view tags, std::string_view tag) {
  if (tag.empty()) return true;
  for (size_t at = 0; at <= tags.size();) {
    const size_t end = std::min(tags.find(',', at), tags.size());
    if (tags.substr(at, end - at) == tag) return true;
    at = end + 1;
  }
  return false;
}

std::vector<std::vector<size_t>> BalanceGroups(const std::vector<DiskFill>& disks) {
  std::map<std::string_view, std::vector<size_t>> by_tags;
  for (size_t i = 0; i < disks.size(); ++i) {
    const std::string& file_system = disks[i].file_system;
    const bool shared =
        !file_system.empty() && std::ranges::count(disks, file_system, &DiskFill::file_system) > 1;
    if (disks[i].capacity_bytes != 0 && !shared) by_tags[disks[i].tags].push_back(i);
  }
  std::vector<std::vector<size_t>> groups;
  for (auto& [tags, group] : by_tags) {
    if (group.size() > 1) groups.push_back(std::move(group));
  }
  return groups;
}

std::vector<int64_t> BytesToGive(const std::vector<DiskFill>& disks, double threshold_percent) {
  std::vector<int64_t> given(disks.size());
  for (const std::vector<size_t>& group : BalanceGroups(disks)) {
    DiskFill all;
    for (const size_t i : group) {
      all.used_bytes += disks[i].used_bytes;
      all.capacity_bytes += disks[i].capacity_bytes;
    }
    const auto above = [&](size_t i, double percent) {
      return (disks[i].ratio() - all.ratio() - percent / 100) * static_cast<double>(disks[i].capacity_bytes);
    };
    double excess = 0;
    double lack = 0;
    for (const size_t i : group) {
      excess += std::max(0.0, above(i, threshold_percent));
      lack += std::max(0.0, -above(i, -threshold_percent));
    }
    const double bytes = std::max(excess, lack);
    if (bytes < 1) continue;
    for (const double sign : {1, -1}) LevelDisks(disks, group, bytes, sign, &given);
  }
  return given;
}

}  // namespace cairn
