// Cleans up after leases that were lost without a recall. They leave the cache at once; a worker then
// invalidates the kernel's caches and detaches the files' data.
//
// Thread-safety: any thread; no public method blocks.
#pragma once

#include <atomic>
#include <vector>

#include "client/cache/lease_cache.h"
#include "client/files/client_rules.h"
#include "client/files/kernel_invalidator.h"
#include "client/files/open_file_table.h"
#include "client/io/scheduler.h"

namespace cairn::client {

class LeasePurger {
 public:
  LeasePurger(const Session* session, LeaseCache* cache, OpenFileTable* files, KernelInvalidator* kernel,
              Scheduler* workers, ClientRules rules);

  // The session was resumed, perhaps without some leases (see SessionObserver::OnResumed).
  void PurgeRejected(const proto::HelloReply& reply, bool restarted, bool lost_tail);
  // The session was lost.
  void PurgeAll();
  // Purges the inodes that were cached under a lost lease on their snapshot's root.
  void PurgeUncovered();
  // Whether the kernel may still have pages from under a lost lease.
  bool purging() const { return purges_ != 0; }

 private:
  void LoseRevokedAttributes(const proto::HelloReply& reply);
  bool AttachedToLostLease(const OpenFile& file) const CAIRN_REQUIRES(file.mu);
  void DropLost(std::vector<Exposure> exposures);

  const Session* const session_;
  LeaseCache* const cache_;
  OpenFileTable* const files_;
  KernelInvalidator* const kernel_;
  Scheduler* const workers_;
  const ClientRules rules_;
  std::atomic<int> purges_{0};
};

}  // namespace cairn::client
