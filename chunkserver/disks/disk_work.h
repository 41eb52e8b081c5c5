// The background threads for one set of disks: scrubbing, drains, balancing, reclaiming and monitoring.
//
// Thread-safety: one thread at a time.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>

#include "chunkserver/disks/disk_balancer.h"
#include "chunkserver/disks/disk_drainer.h"
#include "chunkserver/disks/disk_monitor.h"
#include "chunkserver/disks/reclaimer.h"
#include "chunkserver/disks/scrubber.h"
#include "common/periodic_threads.h"

namespace cairn::chunkserver {

struct DiskWorkOptions {
  ScrubberOptions scrubber;
  ReclaimOptions reclaim;
  DiskMonitorOptions monitor;
  std::optional<uint64_t> drain_bytes_per_second;
};

class DiskWork {
 public:
  struct Ports {
    DiskSet* disks;
    const Clock* clock;
    DamageSink damage;
    std::function<int64_t()> quiet_ns;  // since a client was served
    std::function<void()> on_hang;
  };

  DiskWork(Ports ports, const DiskWorkOptions& options);
  ~DiskWork() { Stop(); }

  // The balancer still takes orders afterwards.
  void Stop();
  // May wait for a read of the scrubber.
  void SetRates(const DiskWorkOptions& options);
  Scrubber& scrubber() { return *scrubber_; }
  DiskBalancer& balancer() { return balancer_; }
  DiskDrainer& drainer() { return drainer_; }

 private:
  bool ServesClients() const;

  const Ports ports_;
  const int64_t started_ns_;
  std::atomic<bool> drains_yield_{true};
  ScrubberOptions scrubbing_;
  std::unique_ptr<Scrubber> scrubber_;
  DiskDrainer drainer_;
  DiskBalancer balancer_;
  // One for each disk: a disk that hangs must not let the others fill up.
  std::list<Reclaimer> reclaimers_;
  std::list<DiskMonitor> monitors_;
  PeriodicThreads usage_threads_;
};

}  // namespace cairn::chunkserver
