// The machines of one run, and the means to let their time pass.
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/os/kernel.h"
#include "tests/sim/service/client_node.h"
#include "tests/sim/service/copy_disks.h"
#include "tests/sim/service/master_gateway.h"
#include "tests/sim/service/master_group.h"
#include "tests/sim/service/master_node.h"
#include "tests/sim/service/replica_watch.h"
#include "tests/sim/service/server_node.h"
#include "tests/sim/service/simulation.h"
#include "tests/sim/service/timeline.h"

namespace cairn::sim::service {

class Cluster {
 public:
  // Nothing is started yet.
  Cluster(Kernel* kernel, const ServiceOptions& options);

  bool Has(Ingredient ingredient) const { return (mix & ingredient) != 0; }
  // Fills in the rules and the client's settings.
  ClientNode& AddClient(ClientNode::Options client);
  ServerNode& AddServer();
  void SetQuiet(bool quiet);
  // Changes the policy of the root in the leader's next round.
  void ChangePolicy(std::function<void(proto::Policy&)> change);
  // Likewise. 0 is no limit.
  void SetQuota(InodeId directory, uint64_t bytes, uint64_t inodes);

  void RunFor(int64_t duration_ms);
  // Runs until `why_not` is empty and no application is at work. Fails the run if that takes too long.
  bool Await(const std::string& goal, int64_t patience_ms, const std::function<std::string()>& why_not);
  // Has `by` or the newest client repeat `work` until it succeeds. Fails the run if that takes too long.
  bool Do(const std::string& goal, const std::function<Status(const App&)>& work, ClientNode* by = nullptr);

  const ServiceOptions options;
  Kernel& kernel;
  World& world;
  const Mix mix;
  const bool without_holes = Has(kQuotas) && world.Chance(500);  // in any file
  Timeline timeline;
  ReplicaWatch replicas;
  CopyDisks copy_disks{this};
  const NodeClock master_clock;
  std::unique_ptr<MasterNode> single;
  std::unique_ptr<MasterGroup> group;
  Masters& masters;  // whichever of the two exists
  MasterGateway gateway;
  std::vector<std::unique_ptr<ServerNode>> servers;
  std::vector<std::unique_ptr<ClientNode>> clients;

 private:
  NodeClock NewClock();
  Masters& MakeMasters();
  void ImitateOlderPeers();
};

}  // namespace cairn::sim::service
