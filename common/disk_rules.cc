#include "common/disk_rules.h"

#include <algorithm>
#include <map>

namespace cairn {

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
    double uneven = 0;
    double excess = 0;
    double lack = 0;
    for (const size_t i : group) {
      uneven += std::max(0.0, above(i, 0));
      excess += std::max(0.0, above(i, threshold_percent));
      lack += std::max(0.0, -above(i, -threshold_percent));
    }
    if (uneven < 1) continue;
    for (const size_t i : group)
      given[i] = static_cast<int64_t>(above(i, 0) * std::max(excess, lack) / uneven);
  }
  return given;
}

}  // namespace cairn
