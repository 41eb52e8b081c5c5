// The hostile part of a run: chooses the kinds of fault and their frequency, and injects them.
//
// Thread-safety: none.
#pragma once

#include <optional>
#include <vector>

#include "tests/sim/service/administrator.h"
#include "tests/sim/service/client_faults.h"
#include "tests/sim/service/cluster.h"
#include "tests/sim/service/master_faults.h"
#include "tests/sim/service/stale_master.h"
#include "tests/sim/service/wholeness.h"

namespace cairn::sim::service {

class Faults {
 public:
  Faults(Cluster* cluster, const Wholeness* wholeness);

  void BootMasters();
  void Begin(int64_t duration_ms);
  // Heals the network, and sits out ServiceOptions::away_ms. Stopped processes return by themselves.
  void End();
  // It starts again soon.
  void StopMaster(bool power);
  // Null without drains.
  Administrator* administrator() { return administrator_ ? &*administrator_ : nullptr; }

 private:
  void NextFault();
  void OneFault();
  void CommonFault();
  // The ends of several rules have to meet in one moment; these try for that.
  void FocusedFault(Focus focus);
  void StrikeConversions();
  void CutPowerOfBusyMaster();
  void DelayRenewals();
  void CutPowerAfterSession();
  void CutPowerOnceLost(NodeId client, int64_t until);
  void ForgetLease();
  void ForgetLeaseOfAbsentWriter();
  void Blackout();
  void ForgetfulServer();
  void LoseAnswer(int64_t until);
  void StrikeQueues();
  void CutOffBeyondTerm(std::optional<NodeId> client = {});
  void DiskFault();

  void StopServer(ServerNode& server, bool power);
  void Separate(NodeId one, NodeId other, int64_t duration_ms);
  // Runs `fault` then, unless the faults have ended.
  void After(int64_t delay_ms, std::function<void()> fault);
  int64_t LeftMs() const { return until_ - world_.now(); }
  ServerNode& AnyServer() { return *cluster_.servers[world_.Random(cluster_.servers.size())]; }
  ClientNode& AnyClient() { return *cluster_.clients[world_.Random(cluster_.clients.size())]; }
  NodeId AnyNode();

  Cluster& cluster_;
  World& world_;
  Masters& masters_;
  const Wholeness& wholeness_;
  ClientFaults clients_;
  std::optional<MasterFaults> master_faults_;
  std::optional<Administrator> administrator_;
  std::optional<StaleMaster> stale_master_;
  int64_t until_ = 0;
  int64_t every_ms_ = 0;
  std::vector<Focus> foci_;
  ServerNode* long_away_ = nullptr;
  bool server_power_ = false;
  bool master_power_ = false;
  bool clients_crash_ = false;
  bool corrupted_ = false;
  bool one_away_ = false;
  bool one_lost_ = false;
  bool one_forgot_ = false;
};

}  // namespace cairn::sim::service
