#include "tests/sim/service/administrator.h"

#include <algorithm>
#include <string>

#include "master/state/queries.h"
#include "master/state/state_machine.h"

namespace cairn::sim::service {

ServerNode& Administrator::AnyServer() {
  ServerNode* server = servers_[world_.Random(servers_.size())].get();
  while (Removed(server->id())) server = servers_[world_.Random(servers_.size())].get();
  return *server;
}

void Administrator::Act(bool may_lose) {
  if (!master_.up()) return;
  switch (world_.Random(6)) {
    case 0:
    case 1:
      world_.CountFault("a server drained");
      return Change(proto::SERVER_DRAIN, AnyServer().id());
    case 2:
      return ReturnServers();
    case 3:
    case 4: {
      const uint32_t replicas = 2 + static_cast<uint32_t>(world_.Random(std::min(InService(), 4u) - 1));
      return SetPolicy(replicas, 2 + static_cast<uint32_t>(world_.Random(replicas - 1)));
    }
    default:
      if (!may_lose || lost_ || !world_.Chance(500)) return;
      lost_ = true;
      return servers_.size() > 3 && world_.Chance(500) ? LoseServer() : LoseDisk();
  }
}

void Administrator::Change(proto::ServerAction action, ServerId server) {
  if (!master_.up()) return;
  master_.Post([action, server](master::TestMaster& core) {
    const master::ServerInfo* info = core.servers().Find(server);
    if (info == nullptr || (action == proto::SERVER_UNDRAIN && info->mode != proto::SERVER_DRAINING)) return;
    proto::ChangeServerRequest request;
    request.set_action(action);
    request.set_server(server.value());
    request.set_reason("simulated");
    std::string outcome;
    (void)core.parts().server_admin.ApplyServerChange(request, {}, &outcome);  // refused: it is so already
  });
}

void Administrator::ReturnServers() {
  if (master_.up() && removed_) {  // the master may have been down when that was said
    const auto policy = master::EffectivePolicy(master_.core()->txn(), kRootInode);
    if (policy.ok() && policy->replicas() > InService()) SetPolicy(InService(), 2);
  }
  for (const auto& server : servers_) {
    if (!Removed(server->id())) Change(proto::SERVER_UNDRAIN, server->id());
  }
}

void Administrator::SetPolicy(uint32_t replicas, uint32_t write_quorum) {
  world_.CountFault("a policy changed");
  world_.Trace("the policy becomes " + std::to_string(write_quorum) + " of " + std::to_string(replicas));
  replicas_ = replicas;
  // New files have chunks of another size now and then.
  const uint64_t chunk_bytes = world_.Chance(700) ? master::kMinChunkBytes : master::DefaultPolicy().chunk_bytes();
  cluster_.ChangePolicy([replicas, write_quorum, chunk_bytes](proto::Policy& policy) {
    policy.set_replicas(replicas);
    policy.set_write_quorum(write_quorum);
    policy.set_chunk_bytes(chunk_bytes);
  });
}

void Administrator::LoseDisk() {
  ServerNode& server = AnyServer();
  world_.CountFault("a disk lost");
  server.LoseDisk();
  world_.At(world_.now() + 100 + static_cast<int64_t>(world_.Random(8'000)), [&server] { server.Boot(); });
}

void Administrator::LoseServer() {
  ServerNode& server = AnyServer();
  world_.CountFault("a server lost for good");
  removed_ = server.id();
  server.LoseDisk();
  server.Destroy();
  if (replicas_ > InService()) SetPolicy(InService(), 2);
  world_.At(world_.now() + 100 + static_cast<int64_t>(world_.Random(6'000)), [this] { Remove(removed_); });
}

// Until it is so: the master may be down, or forget it with the end of its log.
void Administrator::Remove(ServerId server) {
  Change(proto::SERVER_REMOVE, server);
  world_.At(world_.now() + 3'000, [this, server] { Remove(server); });
}

}  // namespace cairn::sim::service
