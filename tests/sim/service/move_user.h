// Moves files and directories between directories, over targets and into each other. The calls, and all
// lookups, totals and snapshots, must be linearizable against tree_model.h. A node's mode is its character
// there. Once a single master has lost the end of its log, the tree only has to be whole.
//
// Thread-safety: as Workload.
#pragma once

#include <array>
#include <functional>
#include <string>

#include "tests/sim/service/cluster.h"
#include "tests/sim/service/linearizer.h"
#include "tests/sim/service/tree_model.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

class MoveUser final : public Workload {
 public:
  MoveUser(const Site* site, Cluster* cluster) : site_(*site), cluster_(*cluster) {}

  Status Prepare(const App& app) override;
  void Step(const App& app) override;
  Status Verify(const App& app) override;
  Status RemoveOwnSnapshots(const App& app) const;

 private:
  void Make(const App& app, size_t slot);
  void Move(const App& app, size_t from, size_t to, uint32_t flags);
  // Two clients move two directories into each other.
  void Race(const App& app);
  void Look(const App& app);
  void Snapshot(const App& app);
  Status Change(const App& app, const std::string& what, const std::function<StatusCode(std::string&)>& model,
                const std::function<Status()>& call);
  Status Read(const App& app, const std::string& what, Linearizer::Model model,
              const std::function<Result<std::string>(int call)>& read);
  void Judge(const App& app, const std::string& what, int call, const std::string& outcome);
  // Lists a tree that does not change, and requires each parent in it once.
  Result<std::string> Walk(const App& app, InodeId top) const;
  InodeId DirectoryOf(size_t slot) const { return parents_[slot / tree_model::kNames]; }

  const Site& site_;
  Cluster& cluster_;
  std::array<InodeId, tree_model::kParents> parents_;
  Linearizer history_{tree_model::kInitial};
  uint64_t inode_limit_ = UINT64_MAX;  // of parent '1'
  int made_ = 0;
  int snapshots_ = 0;
};

}  // namespace cairn::sim::service
