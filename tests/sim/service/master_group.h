// Several masters and their etcd, with limits and clocks chosen by the seed. It checks what concerns the
// masters together: at most one is inside its window, a trimmed batch is on some disk, and their stores
// become equal.
//
// Thread-safety: none.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/service/replicated_master.h"

namespace cairn::sim::service {

class MasterGroup final : public Masters {
 public:
  struct Options {
    int count = 3;
    int64_t drift_ppm = 0;  // every clock is this much too fast or too slow
    master::CoreOptions core;
    master::LogRules rules;
    bool tails = false;
  };

  MasterGroup(World* world, Network* network, const Options& options);

  std::vector<NodeId> nodes() const override;
  std::optional<MasterTerm> TermAt(NodeId node) override;
  proto::MasterProbe Probe(NodeId node) override;
  void Restore(master::MetaStore* store) override;
  void Push(const MasterTerm& term, master::Event event) override;
  void OnOutput(const MasterTerm& term) override;
  master::TestMaster* core() override { return leader().Core(epoch()); }
  bool committing() const override { return leader().committing(); }
  void Post(std::function<void(master::TestMaster&)> call) override;
  NodeId node() const override { return checker_.newest().node; }
  void StallDisk(int64_t until) override { leader().StallDisk(until); }

  const std::vector<std::unique_ptr<ReplicatedMaster>>& members() const { return members_; }
  // Of the newest term, which may have ended.
  ReplicatedMaster& leader() const { return At(node()); }
  uint64_t epoch() const { return checker_.newest().epoch; }
  ReplicatedMaster& AnyStandby() const;
  EtcdNode& etcd() { return etcd_; }
  const master::ReplicationOptions& replication() const { return replication_; }

  // Has the leader write a batch, which includes a key of its own machine.
  void WriteBatchOf(int64_t bytes);
  void WriteLargeBatch() { WriteBatchOf(world_.Between(3'000, 9'000)); }
  // An operator's mistake, and its correction.
  void RestoreEtcd(const master::ModelKv& snapshot);
  void UndoRestore();

  // Call after every event.
  void CheckWindows() const;
  // Empty if one master leads and all others follow at the end of the log.
  std::string WhyNotInStep();
  // Precondition: they are in step.
  void CheckStoresAreEqual() const;

 private:
  ReplicatedMaster& At(NodeId node) const { return *members_[node - kFirstMaster]; }
  void ChooseLimits();
  void CheckEtcd();

  World& world_;
  EtcdNode etcd_;
  LogChecker checker_;
  master::ReplicationOptions replication_;
  std::optional<master::ModelKv> before_restore_;
  uint64_t checked_trim_ = 0;
  std::vector<std::unique_ptr<ReplicatedMaster>> members_;
};

}  // namespace cairn::sim::service
