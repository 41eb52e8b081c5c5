// The workloads of one directory, as the run's mix and seed choose them.
//
// Thread-safety: as Workload.
#pragma once

#include <string>
#include <vector>

#include "tests/sim/service/clone_user.h"
#include "tests/sim/service/cluster.h"
#include "tests/sim/service/feed_user.h"
#include "tests/sim/service/file_user.h"
#include "tests/sim/service/lock_user.h"
#include "tests/sim/service/move_user.h"
#include "tests/sim/service/name_user.h"
#include "tests/sim/service/queue_user.h"
#include "tests/sim/service/record_user.h"
#include "tests/sim/service/snapshot_user.h"
#include "tests/sim/service/transaction_user.h"

namespace cairn::sim::service {

class Applications final : public Workload {
 public:
  Applications(Cluster* cluster, std::string directory);

  Site& site() { return site_; }
  Status Prepare(const App& app) override;
  void Step(const App& app) override;
  Status Verify(const App& app) override;
  // As `ls -l`. That recalls write leases which were granted after their callers had given up.
  void List(const App& app) const;
  // Removes the files and snapshots.
  Status Clear(const App& app);
  Status RemoveLateSnapshots(const App& app) const;

 private:
  void Add(Workload* workload, size_t weight);

  Site site_;
  const int suspend_permille_ = site_.world.Chance(300) ? 100 : 0;
  NameUser names_;
  FileUser files_;
  RecordUser records_;
  TransactionUser transactions_;
  SnapshotUser snapshots_;
  CloneUser clones_;
  LockUser locks_;
  MoveUser moves_;
  FeedUser feed_;
  QueueUser queues_;
  std::vector<Workload*> chosen_;
  std::vector<Workload*> tickets_;  // each as often as its weight
};

}  // namespace cairn::sim::service
