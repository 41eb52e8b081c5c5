// The size of the metadata cache when none is configured.
#pragma once

#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <string>

namespace cairn::master {

// The machine's memory, or the lowest limit of this process's control groups. Tests pass another `root`.
inline uint64_t UsableMemoryBytes(const std::filesystem::path& root = "/") {
  auto bytes = static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(getpagesize());
  std::ifstream groups(root / "proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    const bool unified = line.starts_with("0::/");
    if (!unified && line.find(":memory:/") == std::string::npos) continue;
    const std::filesystem::path top = root / (unified ? "sys/fs/cgroup" : "sys/fs/cgroup/memory");
    for (auto group = std::filesystem::path(line.substr(line.find('/'))).relative_path();;
         group = group.parent_path()) {
      if (uint64_t limit = 0;
          std::ifstream(top / group / (unified ? "memory.max" : "memory.limit_in_bytes")) >> limit)
        bytes = std::min(bytes, limit);
      if (group.empty()) break;
    }
  }
  return bytes;
}

inline uint64_t DefaultCacheBytes() {
  return std::clamp(UsableMemoryBytes() / 16, uint64_t{64} << 20, uint64_t{16} << 30);
}

}  // namespace cairn::master
