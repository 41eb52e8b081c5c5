// Empties disks that an administrator drains: their replicas move to other disks of the server, in batches and from all at once, at a set rate or
// yielding to clients.
//
// What cannot move now is tried again in the next round, and the disk's note says why (it travels with the heartbeats).
// Thread-safety: Start and Stop from one thread; DrainOnce from one thread at a time.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <thread>
#include <utility>
#include <vector>

#include "chunkserver/disks/client_rest.h"
#include "chunkserver/disks/disk_set.h"
#include "common/clock.h"
#include "common/rate_limiter.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::chunkserver {

class DiskDrainer {
 public:
  // 0: no limit.
  DiskDrainer(DiskSet* disks, uint64_t bytes_per_second, const Clock* clock, ClientsActive clients = nullptr);
  ~DiskDrainer() { Stop(); }

  void Start();
  void Stop();
  void SetRate(uint64_t bytes_per_second) { limiter_.SetRate(bytes_per_second); }
  // All of them; from one thread. A disk's own rate replaces the one that the disks share.
  void SetOrders(const google::protobuf::RepeatedPtrField<proto::DiskDrainOrder>& orders);
  // One round over the disks that are drained now. Answers how many replicas moved.
  uint64_t DrainOnce();

 private:
  struct Pace {
    // The credit makes up for the syncs between batches.
    explicit Pace(const Clock* clock) : limiter(0, clock, kNanosPerSecond) {}
    RateLimiter limiter;
    std::atomic<bool> paused = false;
  };

  uint64_t Drain(size_t disk);

  DiskSet* const disks_;
  const ClientsActive clients_;
  RateLimiter limiter_;
  std::deque<Pace> paces_;  // by disk
  bool has_orders_ = false;
  std::vector<std::jthread> threads_;  // one for each disk: a round over one can take a day
};

}  // namespace cairn::chunkserver
