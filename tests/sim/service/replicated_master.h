// One of several masters as a simulated machine: the production Replicator and Leader, with their two threads
// as fibers, over a disk that forgets unsynced writes. It takes the place of master/service.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "master/replication/replicator.h"
#include "tests/replicated_log/model_tail.h"
#include "tests/sim/os/network.h"
#include "tests/sim/service/etcd_node.h"
#include "tests/sim/service/log_checker.h"
#include "tests/sim/service/master_node.h"

namespace cairn::sim::service {

class ReplicatedMaster final : private master::TailLinks {
 public:
  struct Deps {
    World& world;
    Network& network;
    EtcdNode& etcd;
    LogChecker& checker;
    std::function<ReplicatedMaster&(const std::string& address)> peer;
    bool tails = false;
  };

  ReplicatedMaster(Deps deps, NodeId node, const NodeClock& clock, master::CoreOptions core,
                   master::ReplicationOptions replication);
  ~ReplicatedMaster() override;

  // Does nothing while the process runs.
  void Boot();
  void Crash();
  void LosePower();
  void Wipe();
  // While it is down.
  master::ModelTail& tail() { return tail_; }
  // While it is down.
  void Install(const master::MetaStore& contents) { store_->Install(contents); }
  // These two take effect between two rounds. After a clean stop the process is down until Boot.
  void StopCleanly();
  void HandOver();
  void StallDisk(int64_t until) { stalled_until_ = until; }
  void SetDiskFull(bool full) { store_->SetFull(full); }

  NodeId node() const { return node_; }
  bool up() const { return process_ != nullptr; }
  master::MasterRole role() const;
  std::string Reason() const;
  // It is inside its window, so it would send output now unless it is frozen.
  bool leads() const;
  // A request from `peer` would be answered now.
  bool Answers(NodeId peer) const;
  // Null unless it is in the term with this epoch.
  master::TestMaster* Core(uint64_t epoch) const;
  uint64_t epoch() const;
  // While it is up. Peers are configured with all addresses.
  proto::MasterDirectory Directory() const;
  bool committing() const;
  void Push(uint64_t epoch, master::Event event);

  const ForgetfulStore& store() const { return *store_; }
  proto::LogPosition Position() const;
  proto::LogPosition DurablePosition() const;
  uint64_t seeds_installed() const { return seeds_installed_; }

 private:
  struct Process;

  Status Reach(const std::string& name, const std::string& address) override;
  std::function<void()> Call(std::vector<std::string> names, const proto::TailRequest& request,
                             int64_t timeout_ns, std::function<void(const Replies&)> done) override;
  Replies AskWitnesses(const std::vector<std::string>& names, const proto::TailRequest& request,
                       int64_t timeout_ns);
  master::ReplicationOptions OptionsWith(master::Witness* witness);
  void FormatDisk();
  void StartThreads();
  void StopThreads();
  void CountRarePaths() const;
  void RunCoreThread();
  void RunBackgroundThread();
  void StepRole();
  void RunRound();
  void EndTerm();
  void BeginSeeding();
  void FailUnlessOk(const Status& status) const;

  const Deps deps_;
  World& world_;
  const NodeId node_;
  const NodeClock clock_;
  const master::CoreOptions core_options_;
  master::ReplicationOptions options_;
  std::unique_ptr<ForgetfulStore> store_;
  master::ModelTail tail_;
  std::vector<master::ClusterMark> marks_;  // outlast Wipe
  std::unique_ptr<Process> process_;
  uint64_t boot_ = 1;
  int64_t stalled_until_ = 0;
  uint64_t seeds_installed_ = 0;
};

}  // namespace cairn::sim::service
