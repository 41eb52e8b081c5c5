// How many large copies may run at once. A copy takes a slot at its source and one at its target. A target
// paces its disks by itself, and needs several copies for each to keep it busy. Sources are protected by the
// cluster's limit: beside clients, a copy occupies one disk for a quarter of the time.
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <cstdint>

#include "master/runtime/options.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

inline constexpr size_t kMostCopySlots = 1 << 20;

// At least 1.
inline size_t WorkingDisks(const ServerInfo& server) {
  const auto works = [](const proto::DiskInfo& disk) { return !disk.failed() && !IsHung(disk); };
  return std::max<size_t>(1, std::ranges::count_if(server.disks, works));
}

inline uint32_t ServerCopySlots(const CoreOptions& options, size_t disks) {
  return static_cast<uint32_t>(std::min(options.max_repairs_per_server.value_or(4 * disks), kMostCopySlots));
}

inline uint32_t ClusterCopySlots(const CoreOptions& options, const ServerRegistry& servers) {
  size_t disks = 0;
  for (const auto& [id, server] : servers.all()) disks += server.up ? WorkingDisks(server) : 0;
  return static_cast<uint32_t>(
      std::min(options.max_repairs.value_or(std::max<size_t>(16, disks)), kMostCopySlots));
}

inline bool ClientsAreServed(const ServerRegistry& servers) {
  return std::ranges::any_of(servers.all(),
                             [](const auto& each) { return each.second.up && each.second.serves_clients; });
}

}  // namespace cairn::master
