// Loading all disks of a starting server at once.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <thread>
#include <vector>

#include "common/threads.h"

namespace cairn::chunkserver {

// As proto::LoadingProgress.
struct LoadProgress {
  std::atomic<uint32_t> opened_disks{0};
  std::atomic<uint64_t> chunks{0};
  std::atomic<uint64_t> listed_chunks{0};
  std::atomic<uint64_t> opening_steps{0};
};

// Calls `load` for each disk in a thread of its own, and waits for all.
inline void OnEachDisk(size_t disks, const std::function<void(uint32_t disk)>& load) {
  std::vector<std::thread> threads(disks);
  for (uint32_t disk = 1; disk < disks; ++disk) threads[disk] = StartThread([&load, disk] { load(disk); });
  for (uint32_t disk = 0; disk < disks; ++disk) {
    if (threads[disk].joinable()) {
      threads[disk].join();
    } else {
      load(disk);
    }
  }
}

}  // namespace cairn::chunkserver
