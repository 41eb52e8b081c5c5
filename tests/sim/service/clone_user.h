// Clones, overwrites, deletes and undeletes the files of a directory with a trash. Each file has one user at
// a time and is synced after each change, so its bytes are known, whatever happens to those that share its
// chunks.
//
// Thread-safety: as Workload.
#pragma once

#include <deque>

#include "tests/sim/service/cluster.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

class CloneUser final : public Workload {
 public:
  CloneUser(const Site* site, Cluster* cluster) : site_(*site), cluster_(*cluster) {}

  Status Prepare(const App& app) override;
  void Step(const App& app) override;
  Status Verify(const App& app) override;
  // Removes the directory, and empties the trash.
  Status Clear(const App& app);

 private:
  struct Item {
    std::string name;
    InodeId inode;
    std::vector<std::byte> bytes;
    bool trashed = false;
    bool known = false;  // not while it is in use, nor after a change that failed
  };

  Item* TakeItem();
  Status Make(const App& app, Item& item, const Item* source);
  Status Overwrite(const App& app, Item& item, size_t offset, size_t length);
  Status OverwriteUnderReader(const App& app, Item& item);
  Status Change(const App& app, Item& item);
  Status Undelete(const App& app, Item& item);
  Excuse WhyTrashMayBeGone(Tick since) const;
  Status Check(const App& app, const Item& item);

  const Site& site_;
  Cluster& cluster_;
  InodeId shelf_;
  std::deque<Item> items_;
};

}  // namespace cairn::sim::service
