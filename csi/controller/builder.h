// Gives a new claim or snapshot its policy, quota and content.
//
// Thread-safety: any thread, but one at a time for an item.
#pragma once

#include <future>
#include <map>
#include <memory>

#include "common/mutex.h"
#include "common/worker_pool.h"
#include "csi/controller/catalog.h"
#include "csi/controller/room.h"

namespace cairn::csi {

class Builder {
 public:
  explicit Builder(const Catalog* catalog) : catalog_(*catalog) {}

  // Takes up an item that is not ready, wherever an earlier attempt stopped, and waits a few seconds for it.
  // kBusy, with the progress, while it is being cloned.
  Status Build(StoredItem& stored);
  void Forget(const Item& item);

 private:
  Status Prepare(StoredItem& stored);
  Status Clone(const StoredItem& stored);
  Status Progress(const Item& item) const;

  const Catalog& catalog_;
  Room room_{&catalog_.client()};
  Mutex mu_;
  std::map<InodeId, std::shared_future<Status>> clones_ CAIRN_GUARDED_BY(mu_);
  WorkerPool workers_{"clone", WorkerPool::OnDemand{4}};
};

}  // namespace cairn::csi
