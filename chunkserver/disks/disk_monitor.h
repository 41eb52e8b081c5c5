// Watches one disk for faults that no request reports: it hangs, or segment files disappear.
//
// One thread probes the disk, a second one times the probe and never touches the disk, and a third one looks
// for lost segments, which may wait for a round of compaction.
//
// Thread-safety: construct and destroy on one thread; the callbacks run on the monitor's threads.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>

#include "chunkserver/store/chunk_store.h"
#include "common/periodic_threads.h"

namespace cairn::chunkserver {

struct DiskMonitorOptions {
  int64_t hung_after_ms = 8000;  // probes are a quarter of this apart; 0: there are none
  int64_t segment_check_ms = 2000;
};

class DiskMonitor {
 public:
  // The store outlives the monitor. `on_hang` runs each time the disk becomes hung.
  DiskMonitor(std::string path, ChunkStore* store, DiskMonitorOptions options, DamageSink damage,
              std::function<void()> on_hang);

 private:
  void RunProbes();
  void TimeProbes();
  void ReportLostReplicas();

  const std::string path_;
  ChunkStore& store_;
  const DiskMonitorOptions options_;
  const DamageSink damage_;
  const std::function<void()> on_hang_;
  std::atomic<uint64_t> probe_{0};  // the number of the probe under way; 0: none
  PeriodicThreads threads_;
};

}  // namespace cairn::chunkserver
