// Sizes pools of threads by the cores that the process may use.
#pragma once

#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

namespace cairn {

// `cores`, or the lowest quota of this process's control groups, rounded up. Tests pass another `root`.
inline unsigned WithinCpuQuota(uint64_t cores, const std::filesystem::path& root = "/") {
  std::ifstream groups(root / "proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    const bool unified = line.starts_with("0::/");
    if (!unified && line.find(":cpu,") == std::string::npos && line.find("cpu:/") == std::string::npos)
      continue;
    const std::filesystem::path top = root / (unified ? "sys/fs/cgroup" : "sys/fs/cgroup/cpu");
    for (auto group = std::filesystem::path(line.substr(line.find('/'))).relative_path();;
         group = group.parent_path()) {
      int64_t quota = 0;
      int64_t period = 0;
      std::ifstream(top / group / (unified ? "cpu.max" : "cpu.cfs_quota_us")) >> quota >> period;
      if (!unified) std::ifstream(top / group / "cpu.cfs_period_us") >> period;
      if (quota > 0 && period > 0) cores = std::min<uint64_t>(cores, (quota + period - 1) / period);
      if (group.empty()) break;
    }
  }
  return static_cast<unsigned>(cores);
}

// As at the start. CAIRN_CORES overrides what the system says.
inline unsigned UsableCores() {
  static const unsigned kCores = [] {
    constexpr uint64_t kMostCores = 4096;
    const char* text = std::getenv("CAIRN_CORES");
    const uint64_t given = text == nullptr ? 0 : std::strtoull(text, nullptr, 10);
    if (given > 0 && given <= kMostCores) return static_cast<unsigned>(given);
    cpu_set_t allowed;
    const bool known = sched_getaffinity(getpid(), sizeof(allowed), &allowed) == 0;
    return WithinCpuQuota(known ? CPU_COUNT(&allowed) : sysconf(_SC_NPROCESSORS_ONLN));
  }();
  return kCores;
}

// For one job that moves bulk data. The other cores are left to whatever makes or takes the bytes.
inline unsigned BulkThreads() { return std::clamp(UsableCores() / 2, 2U, 16U); }

}  // namespace cairn
