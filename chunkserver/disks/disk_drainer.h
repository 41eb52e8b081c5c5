// Empties disks that an administrator drains: their replicas move to other disks of the server, in batches and from all at once, at a set rate or
// yielding to clients.
//
// What cannot move now is tried again in the next round, and the disk's note says why (it travels with the heartbeats).
// Thread-safety: Start and Stop from one thread; DrainOnce from one thread at a time.
#pragma once

#include <cstdint>
#include <thread>
#include <utility>
#include <vector>

#include "chunkserver/disks/client_rest.h"
#include "chunkserver/disks/disk_set.h"
#include "common/clock.h"
#include "common/rate_limiter.h"

namespace cairn::chunkserver {

class DiskDrainer {
 public:
  // 0: no limit.
  DiskDrainer(DiskSet* disks, uint64_t bytes_per_second, const Clock* clock, ClientsActive clients = nullptr)
      : disks_(disks), clients_(std::move(clients)), limiter_(bytes_per_second, clock) {}
  ~DiskDrainer() { Stop(); }

  void Start();
  void Stop();
  void SetRate(uint64_t bytes_per_second) { limiter_.SetRate(bytes_per_second); }
  // One round over the disks that are drained now. Answers how many replicas moved.
  uint64_t DrainOnce();

 private:
  uint64_t Drain(size_t disk);

  DiskSet* const disks_;
  const ClientsActive clients_;
  RateLimiter limiter_;
  std::vector<std::jthread> threads_;  // one for each disk: a round over one can take a day
};

}  // namespace cairn::chunkserver
