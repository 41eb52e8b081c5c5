// Keeps the LeaseCache within its bound by giving back the coldest read leases of inodes that are not in use.
//
// Thread-safety: any thread; one eviction runs at a time, on a worker.
#pragma once

#include <atomic>
#include <utility>
#include <vector>

#include "client/cache/lease_cache.h"
#include "client/files/access_times.h"
#include "client/files/kernel_invalidator.h"
#include "client/files/lease_purger.h"
#include "client/files/master_calls.h"
#include "client/files/open_file_table.h"
#include "client/files/open_holds.h"
#include "client/files/shutdown_state.h"
#include "client/io/scheduler.h"

namespace cairn::client {

class LeaseEvictor {
 public:
  LeaseEvictor(LeaseCache* cache, ShutdownState* shutdown, MasterCalls* master, OpenFileTable* files,
               OpenHolds* holds, KernelInvalidator* kernel, AccessTimeTracker* access_times,
               LeasePurger* purger, Scheduler* workers);

  // Does not block.
  void EvictIfOverBound();
  // Gives back all of them, also those in use, and waits for the master.
  void ReleaseReadLeases();
  // The same for these, with their numbers. A write lease goes without a commit.
  void Release(const std::vector<std::pair<InodeId, uint64_t>>& leases);

  // Ends a lease that is marked as recalled, on a file that was not open a moment ago or on another inode.
  // The caller invalidates what is returned.
  enum class Reason : uint8_t { kConflict, kRoom };
  Exposure Drop(InodeId inode, uint64_t number, Reason reason);

  bool evicting() const { return evicting_; }

 private:
  void Evict();

  LeaseCache* const cache_;
  ShutdownState* const shutdown_;
  MasterCalls* const master_;
  OpenFileTable* const files_;
  OpenHolds* const holds_;
  KernelInvalidator* const kernel_;
  AccessTimeTracker* const access_times_;
  LeasePurger* const purger_;
  Scheduler* const workers_;
  std::atomic<bool> evicting_{false};
};

}  // namespace cairn::client
