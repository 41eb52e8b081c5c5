#include "master/servers/usable_space.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "master/servers/policy_fit.h"

namespace cairn::master {
namespace {

// Failure domains and the file systems that they write to.
class SpaceModel {
 public:
  void Add(const std::string& domain, const std::string& file_system, uint64_t bytes) {
    const size_t index = domains_.try_emplace(domain, domains_.size()).first->second;
    FileSystem& entry = file_systems_[file_system];
    entry.bytes = std::min(entry.bytes, bytes);
    entry.domains.insert(index);
  }
  size_t domains() const { return domains_.size(); }

  // The largest amount of data of which all copies fit. Room is concave in the amount, so bisection finds it.
  uint64_t Fit(uint32_t replicas) const {
    const uint64_t copies = std::min<uint64_t>(replicas, domains());
    if (copies == 0) return 0;
    const std::vector<Group> groups = Groups();
    uint64_t low = 0;
    uint64_t high = Room(groups, UINT64_MAX) / copies;
    while (low < high) {
      const uint64_t middle = high - (high - low) / 2;
      if (Room(groups, middle) >= middle * copies) {
        low = middle;
      } else {
        high = middle - 1;
      }
    }
    return low;
  }

 private:
  struct FileSystem {
    uint64_t bytes = UINT64_MAX;
    std::set<size_t> domains;
  };
  // Domains that are connected by shared file systems.
  struct Group {
    uint64_t bytes = 0;
    std::map<size_t, uint64_t> bytes_by_domain;
  };

  std::vector<Group> Groups() const {
    std::vector<size_t> group_of(domains());
    for (size_t i = 0; i < group_of.size(); ++i) group_of[i] = i;
    for (const auto& [key, file_system] : file_systems_) {
      const size_t into = group_of[*file_system.domains.begin()];
      for (const size_t domain : file_system.domains) {
        if (const size_t from = group_of[domain]; from != into) std::ranges::replace(group_of, from, into);
      }
    }
    std::vector<Group> groups(domains());
    for (const auto& [key, file_system] : file_systems_) {
      Group& group = groups[group_of[*file_system.domains.begin()]];
      group.bytes += file_system.bytes;
      for (const size_t domain : file_system.domains) group.bytes_by_domain[domain] += file_system.bytes;
    }
    return groups;
  }

  // Raw bytes that can be placed when no domain takes more than `limit_bytes`.
  static uint64_t Room(const std::vector<Group>& groups, uint64_t limit_bytes) {
    uint64_t room = 0;
    for (const Group& group : groups) {
      uint64_t taken = 0;
      for (const auto& [domain, bytes] : group.bytes_by_domain) taken += std::min(bytes, limit_bytes);
      room += std::min(taken, group.bytes);
    }
    return room;
  }

  std::map<std::string, size_t> domains_;
  std::map<std::string, FileSystem> file_systems_;
};

}  // namespace

ClusterSpace UsableSpace(const ServerRegistry& servers, const proto::Policy& policy) {
  SpaceModel total;
  SpaceModel free;
  SpaceModel free_and_up;
  const ServerSet allowed = ServersOf(policy);
  for (const auto& [id, server] : servers.all()) {
    if (server.mode != proto::SERVER_IN_SERVICE || !allowed.Has(id)) continue;
    const std::string domain = DomainKeyOf(server, FailureDomainOf(policy));
    for (const proto::DiskInfo& disk : server.disks) {
      if (!HoldsClass(disk, policy.storage_class())) continue;
      const std::string file_system = FileSystemKey(server, disk);
      total.Add(domain, file_system, disk.total_bytes());
      free.Add(domain, file_system, FreeAboveReserve(disk));
      if (server.up) free_and_up.Add(domain, file_system, FreeAboveReserve(disk));
    }
  }
  ClusterSpace space{.total_bytes = total.Fit(policy.replicas())};
  if (free.domains() >= policy.write_quorum()) space.free_bytes = free.Fit(policy.replicas());
  // Space on a server that is down cannot be used. A lost quorum, however, must not look like a full disk.
  if (free_and_up.domains() >= policy.write_quorum()) {
    // Nor must a server that was full when it went down: writes go on without it.
    const uint64_t bound = space.free_bytes == 0 ? space.total_bytes : space.free_bytes;
    space.free_bytes = std::min(bound, free_and_up.Fit(policy.replicas()));
  }
  return space;
}

uint64_t RoomForCopies(const ServerRegistry& servers, const std::string& storage_class,
                       const std::set<ServerId>& leaving) {
  std::map<std::string, uint64_t> free;
  std::map<std::string, uint64_t> vacated;
  for (const auto& [id, server] : servers.all()) {
    for (const proto::DiskInfo& disk : server.disks) {
      if (!HoldsClass(disk, storage_class) || disk.hung_ms() != 0) continue;
      if (leaving.contains(id)) {
        vacated[FileSystemKey(server, disk)] += disk.used_bytes();
      } else if (server.dependable() && server.mode == proto::SERVER_IN_SERVICE) {
        free[FileSystemKey(server, disk)] = FreeAboveReserve(disk);
      }
    }
  }
  uint64_t room = 0;
  for (const auto& [file_system, bytes] : free) room += bytes + vacated[file_system];
  return room;
}

std::set<std::set<ServerId>> ServersSharingStorage(const ServerRegistry& servers) {
  std::map<std::string, std::set<ServerId>> users;
  for (const auto& [id, server] : servers.all()) {
    if (server.mode == proto::SERVER_REMOVED) continue;
    for (const proto::DiskInfo& disk : server.disks) {
      if (!disk.failed()) users[FileSystemKey(server, disk)].insert(id);
    }
  }
  std::set<std::set<ServerId>> groups;
  for (auto& [file_system, group] : users) {
    if (group.size() > 1) groups.insert(std::move(group));
  }
  return groups;
}

}  // namespace cairn::master
