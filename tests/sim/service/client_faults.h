// Faults of clients, aimed at moments that a random time would seldom hit.
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

class ClientFaults {
 public:
  explicit ClientFaults(Cluster* cluster);

  // It starts again soon.
  void Crash(ClientNode& client);
  // Its session lives on, but its next recall and all later ones on that connection go unanswered.
  void Hang(ClientNode& client) { to_hang_.insert(client.node()); }
  // Inside a call, mostly for longer than its leases last: at some lock, as it sends a request, or as it
  // begins to use a write lease.
  void Freeze(ClientNode& client);
  // From now on, the next client freezes soon after the last one woke.
  void FreezeInTurn() { freeze_in_turn_ = true; }
  // Under its next write lease, the chunkservers apply its writes but it does not hear their answers in time.
  void Deafen(ClientNode& client) { to_deafen_.insert(client.node()); }
  // From now on, writers often die when the master gets their truncation.
  void CrashTruncators() { crash_truncators_ = true; }
  void End();

 private:
  bool OnRequest(Connection& end, const proto::Request& request);
  void OnWriteLease(NodeId holder);
  bool MayFreeze(NodeId node) const;
  void FreezeNow(NodeId node);
  void DeafenNow(NodeId node);
  int64_t FreezeMs();

  Cluster& cluster_;
  World& world_;
  std::set<NodeId> to_hang_;
  std::set<const Connection*> hung_;
  std::set<NodeId> to_deafen_;
  std::set<NodeId> to_freeze_;
  std::map<NodeId, int64_t> frozen_since_ms_;
  std::map<int, uint64_t> requests_;  // so far, by kind
  bool freeze_in_turn_ = false;
  bool crash_truncators_ = false;
};

// How long a passing fault lasts.
inline int64_t BriefMs(World& world) { return world.Between(20, world.Chance(250) ? 8'000 : 900); }

}  // namespace cairn::sim::service
