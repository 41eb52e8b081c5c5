// Moves replicas between the disks of this server: to a disk of their storage class, and, while the master's
// rebalancing runs, from fuller disks to emptier ones with the same tags. Versions that share blocks move
// together, in the order of their ids, so that each finds its neighbour on the new disk.
//
// Each step plans one batch for each disk from the usage of that moment, and runs them side by side.
//
// Thread-safety: Step from one thread at a time, the rest from any.
#pragma once

#include <map>
#include <thread>

#include "chunkserver/disks/client_rest.h"
#include "chunkserver/disks/disk_set.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::chunkserver {

class DiskBalancer {
 public:
  // The pace is that of DiskDrainer, unless an order has a rate.
  DiskBalancer(DiskSet* disks, uint64_t bytes_per_second, const Clock* clock, ClientsActive clients = nullptr)
      : disks_(*disks), clock_(*clock), clients_(std::move(clients)), limiter_(bytes_per_second, clock) {}
  ~DiskBalancer() { Stop(); }
  DiskBalancer(const DiskBalancer&) = delete;
  DiskBalancer& operator=(const DiskBalancer&) = delete;

  void Start();
  void Stop();
  void SetRate(uint64_t bytes_per_second) { limiter_.SetRate(bytes_per_second); }
  // A few moves of each kind. False: there is nothing to do for now.
  bool Step();

  // An empty order pauses balancing.
  void SetOrder(const proto::DiskBalanceOrder& order);
  proto::DiskMoves TakeReport();

 private:
  // One source disk's progress under the current order.
  struct Source {
    uint64_t capacity_bytes = 0;  // the largest seen: the space of a moved replica comes back late
    ChunkId cursor;
    int passes = 0;  // a move sets it back to 1
    int64_t next_pass_ns = 0;
    bool worth_another_pass = false;
  };
  struct Batch {
    uint32_t from = 0;
    uint32_t to = 0;
    ChunkId began_after;
    std::vector<ChunkId> chunks;
    std::vector<uint64_t> bytes;  // of each, without the blocks that it shares with earlier ones
    std::vector<Status> results;
  };

  bool MoveMisplaced(const std::string& storage_class);
  bool Balance(const proto::DiskBalanceOrder& order);
  std::vector<DiskFill> CurrentFills(const proto::DiskBalanceOrder& order);
  // One batch, possibly empty, for each disk that still has replicas to move away.
  std::vector<Batch> PlanBatches(const proto::DiskBalanceOrder& order);
  // Adds replicas until they have `wanted_bytes`, but never more than `most_bytes`. Returns their bytes.
  uint64_t Fill(Batch* batch, uint64_t wanted_bytes, uint64_t most_bytes);
  void EndPass(Source* source);
  void Account(const Batch& batch);
  // These options end a step in time for new orders and the other kinds of moves.
  MoveOptions StepOptions(bool yields);

  DiskSet& disks_;
  const Clock& clock_;
  const ClientsActive clients_;
  RateLimiter limiter_;

  // Used only by the thread that calls Step.
  std::map<std::string, ChunkId> class_cursors_;
  uint64_t order_number_ = 0;
  std::map<uint32_t, Source> sources_;
  int64_t paid_ns_ = 0;
  double owed_bytes_ = 0;  // under the order's rate

  Mutex mu_;
  proto::DiskBalanceOrder order_ CAIRN_GUARDED_BY(mu_);
  proto::DiskMoves report_ CAIRN_GUARDED_BY(mu_);
  std::thread thread_;
};

}  // namespace cairn::chunkserver
