#include "tests/sim/service/client_faults.h"

namespace cairn::sim::service {

ClientFaults::ClientFaults(Cluster* cluster) : cluster_(*cluster), world_(cluster->world) {
  cluster->gateway.from_client.emplace_back([this](Connection& end, proto::ClientMessage& message) {
    return !message.has_request() || OnRequest(end, message.request());
  });
  cluster->gateway.to_client.emplace_back([this](Connection& end, proto::MasterMessage& message) {
    if (message.has_recall() && to_hang_.erase(end.peer()) != 0) {
      world_.CountFault("a client hung");
      world_.Trace(NodeName(end.peer()) + " ignores recalls from now on");
      hung_.insert(&end);
    }
    for (const proto::Lease& lease : message.reply().leases()) {
      if (lease.mode() == proto::LEASE_WRITE) OnWriteLease(end.peer());
    }
    if (hung_.contains(&end)) message.clear_recall();
    return true;
  });
}

void ClientFaults::Crash(ClientNode& client) {
  if (!world_.IsUp(client.node())) return;
  world_.CountFault("client crashed");
  client.Crash();
  world_.At(world_.now() + BriefMs(world_), [&client] { client.Boot(); });
}

int64_t ClientFaults::FreezeMs() {
  return world_.Chance(800) ? world_.Between(4'300, 6'000) : BriefMs(world_);
}

void ClientFaults::Freeze(ClientNode& client) {
  if (world_.Chance(300)) return client.FreezeInNextStep(FreezeMs());
  to_freeze_.insert(client.node());
}

bool ClientFaults::MayFreeze(NodeId node) const {
  return to_freeze_.contains(node) || (freeze_in_turn_ && frozen_since_ms_.empty());
}

void ClientFaults::FreezeNow(NodeId node) {
  to_freeze_.erase(node);
  frozen_since_ms_[node] = world_.now();
  world_.Pause(node, FreezeMs());
}

// The worst moment for a client to wake without its leases: another one has an epoch, and has not used it.
void ClientFaults::OnWriteLease(NodeId holder) {
  if (to_deafen_.erase(holder) != 0)
    world_.AfterOn(holder, world_.Between(2, 40), [this, holder] { DeafenNow(holder); });
  if (MayFreeze(holder) && world_.Chance(40))
    world_.AfterOn(holder, world_.Between(2, 20), [this, holder] { FreezeNow(holder); });
  std::erase_if(frozen_since_ms_, [&](const auto& frozen) {
    if (!world_.IsPaused(frozen.first)) return true;
    if (world_.now() - frozen.second < 3'400 || frozen.first == holder || world_.Chance(600)) return false;
    world_.Pause(frozen.first, 0);
    world_.Pause(holder, world_.Between(0, 400));
    return true;
  });
}

void ClientFaults::DeafenNow(NodeId node) {
  world_.CountFault("a client heard no chunkserver");
  const int64_t duration_ms = world_.Between(500, 8'000);
  for (const auto& server : cluster_.servers) world_.Cut(server->node(), node, duration_ms);
  if (world_.Chance(500)) world_.AfterOn(node, 30, [this, node] { FreezeNow(node); });
}

void ClientFaults::End() {
  to_hang_.clear();
  to_deafen_.clear();
  to_freeze_.clear();
  freeze_in_turn_ = crash_truncators_ = false;
}

bool ClientFaults::OnRequest(Connection& end, const proto::Request& request) {
  const NodeId node = end.peer();
  if (crash_truncators_ && request.set_attr().has_size() && world_.Chance(200)) {
    world_.CountFault("a writer crashed in its truncation");
    world_.AfterOn(node, static_cast<int64_t>(world_.Random(2)) * world_.Between(0, 50),
                   [this, node] { Crash(*cluster_.clients[node - kFirstClient]); });
  }
  // Rare kinds of request are preferred, and so is a writer's lookup: it is still answered when the lease is
  // gone.
  master::TestMaster* core = cluster_.masters.core();
  const bool writer_looks_up = core != nullptr && core->leases().Writer(InodeId(request.layout().inode()));
  const uint64_t odds = writer_looks_up ? 3 : 20 * ++requests_[request.op_case()];
  if (!MayFreeze(node) || world_.Random(odds) != 0) return true;
  world_.CountFault("a client froze with a request unsent");
  FreezeNow(node);
  end.Close();
  return false;
}

}  // namespace cairn::sim::service
