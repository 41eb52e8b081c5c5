// A machine that runs the production ChunkServer on one model of a disk.
//
// Thread-safety: none.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "chunkserver/control/server_rules.h"
#include "tests/sim/os/kernel.h"
#include "tests/sim/service/copy_disks.h"
#include "tests/sim/service/model_store.h"
#include "tests/sim/service/timeline.h"

namespace cairn::sim::service {

class ServerNode {
 public:
  ServerNode(Kernel* kernel, Timeline* timeline, ReplicaWatch* watch, CopyDisks* copies, NodeId node,
             std::vector<std::string> masters, chunkserver::ServerRules rules);

  NodeId node() const { return node_; }
  ServerId id() const { return ServerId(node_); }
  NodeId host() const { return host_; }
  void ShareHostWith(const ServerNode& other) { host_ = other.host_; }
  ModelStore& disk() { return *disks_.back(); }
  // Of the history mark that would survive a power cut.
  uint64_t WitnessedLogIndex() const;

  // Does nothing while it runs, or after Destroy.
  void Boot();
  void Crash() { kernel_.Kill(node_); }
  void LosePower();
  // It goes on under its id, as a server that has other disks would.
  void LoseDisk();
  // In place of its own, to adopt it. `former` stops, and is left with an empty one.
  void TakeDiskOf(ServerNode& former);
  void Destroy();
  bool destroyed() const { return destroyed_; }

 private:
  void Run();

  Kernel& kernel_;
  Timeline& timeline_;
  ReplicaWatch& watch_;
  CopyDisks& copies_;
  const NodeId node_;
  NodeId host_ = node_;
  const std::vector<std::string> masters_;
  const chunkserver::ServerRules rules_;
  std::deque<std::unique_ptr<ModelStore>> disks_;
  bool destroyed_ = false;
};

}  // namespace cairn::sim::service
