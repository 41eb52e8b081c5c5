// Sizes buffers and caches by the memory that the process may use.
#pragma once

#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <string>

namespace cairn {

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

// `bytes`, but at most one of so many `parts` of what was usable at the start.
inline uint64_t WithinMemory(uint64_t bytes, uint64_t parts) {
  constexpr uint64_t kMebibyte = 1 << 20;
  static const uint64_t kUsableBytes = UsableMemoryBytes();
  return std::min(bytes, std::max<uint64_t>(2, kUsableBytes / parts / kMebibyte) * kMebibyte);
}

}  // namespace cairn
