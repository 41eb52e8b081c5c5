#include "tests/sim/service/master_faults.h"

#include <algorithm>

namespace cairn::sim::service {

void MasterFaults::BootAll() {
  const int64_t spread_ms = world_.Chance(500) ? 3 : 500;
  for (const auto& member : group_.members()) {
    const int64_t start = world_.now() + world_.Between(0, spread_ms);
    world_.At(start, [&member] { member->Boot(); });
    if (!world_.Chance(100)) continue;
    world_.At(start + world_.Between(50, 150), [this, &member] {
      world_.CountFault("a master lost power during the founding");
      member->LosePower();
      member->Boot();
    });
  }
}

void MasterFaults::Begin(int64_t until) {
  until_ = until;
  if (world_.Chance(600))
    group_.etcd().SetUnreliable(static_cast<int>(world_.Random(world_.Chance(200) ? 100 : 10)));
  world_.At(until, [this] { group_.etcd().SetUnreliable(0); });
}

// Shorter than a window, about as long, or long enough to be left behind.
int64_t MasterFaults::Duration() {
  constexpr int64_t kLongestMs[] = {500, 3'500, 3'500, 10'000};
  return std::min(world_.Between(20, kLongestMs[world_.Random(std::size(kLongestMs))]),
                  until_ + 1'000 - world_.now());
}

void MasterFaults::InjectOne() {
  const uint64_t dice = world_.Random(100);
  if (dice < 15) return Strike(group_.leader());
  if (dice < 30) return StrikeInCommit(world_.now() + 300);
  if (dice < 60) return Strike(group_.AnyStandby());
  if (dice < 75) return HandOver();
  if (dice < 87) {
    group_.WriteLargeBatch();
    return world_.At(world_.now() + world_.Between(5, 50), [this] { Strike(group_.leader()); });
  }
  if (dice < 90) return FillEtcd();
  world_.CountFault("etcd lost its quorum");
  world_.Trace("etcd loses its quorum");
  group_.etcd().LoseQuorum(world_.now() + Duration());
  if (dice < 97) return;
  world_.CountFault("all masters lost power");
  for (const auto& member : group_.members()) {
    member->LosePower();
    Restart(*member);
  }
}

void MasterFaults::StrikeInCommit(int64_t deadline) {
  if (group_.committing() || world_.now() >= deadline) return Strike(group_.leader());
  world_.At(world_.now() + 2, [this, deadline] { StrikeInCommit(deadline); });
}

void MasterFaults::Strike(ReplicatedMaster& victim) {
  if (!victim.up() || world_.now() >= until_) return;
  if (victim.leads() && group_.etcd().OpenParts() > 0)
    world_.Mark("a leader was struck inside a split batch");
  switch (world_.Random(12)) {
    case 0:
      world_.CountFault("master crashed");
      victim.Crash();
      return Restart(victim);
    case 1:
      world_.CountFault("master lost power");
      victim.LosePower();
      return Restart(victim);
    case 2:
      return Wipe(victim);
    case 3:
      victim.StopCleanly();
      return Restart(victim);
    case 4:
      world_.CountFault("the master's disk stalled");
      return victim.StallDisk(world_.now() + Duration());
    case 5:
      world_.CountFault("a master's disk full");
      world_.Trace(NodeName(victim.node()) + " has a full disk");
      victim.SetDiskFull(true);
      return world_.At(world_.now() + Duration(), [&victim] { victim.SetDiskFull(false); });
    case 6:
    case 7:
    case 8:
      if (world_.IsPaused(victim.node())) return;
      world_.CountFault("master frozen");
      return world_.Pause(victim.node(), Duration());
    default:
      return Partition(victim.node());
  }
}

// A clean stop that takes too long ends with a kill.
void MasterFaults::Restart(ReplicatedMaster& victim) {
  world_.At(world_.now() + Duration(), [&victim] {
    victim.Crash();
    victim.Boot();
  });
}

void MasterFaults::Wipe(ReplicatedMaster& victim) {
  // After a restore, one master has the only store.
  const auto has_store = [&](const auto& member) {
    return member.get() != &victim && member->DurablePosition().sequence() > group_.etcd().Trimmed();
  };
  if (std::ranges::none_of(group_.members(), has_store) || std::exchange(one_is_wiped_, true)) return;
  world_.CountFault(victim.leads() ? "the leader's disk wiped" : "a standby's disk wiped");
  victim.Wipe();
  Restart(victim);
  AwaitReseeded(victim);
}

void MasterFaults::AwaitReseeded(const ReplicatedMaster& victim) {
  one_is_wiped_ = victim.DurablePosition().sequence() < group_.etcd().Head().end().sequence();
  if (one_is_wiped_) world_.At(world_.now() + 100, [this, &victim] { AwaitReseeded(victim); });
}

void MasterFaults::Partition(NodeId victim) {
  std::vector<NodeId> others;
  const bool from_etcd = world_.Chance(750);
  if (!from_etcd || world_.Chance(400)) {
    others = peers_;
    for (const auto& member : group_.members()) others.push_back(member->node());
    if (world_.Chance(500)) std::erase_if(others, [this](NodeId) { return world_.Chance(500); });
    world_.CountFault("a master cut off from peers");
  }
  const bool outbound = world_.Chance(667);
  const bool inbound = !outbound || world_.Chance(500);
  if (from_etcd) {
    others.push_back(kEtcd);
    world_.CountFault(outbound && inbound ? "a master cut off from etcd"
                                          : "a master cut off from etcd one way");
  }
  const int64_t duration_ms = Duration();
  for (const NodeId other : others) {
    if (outbound) world_.Cut(victim, other, duration_ms);
    if (inbound) world_.Cut(other, victim, duration_ms);
  }
}

void MasterFaults::HandOver() {
  ReplicatedMaster& leader = group_.leader();
  leader.HandOver();
  if (world_.Chance(400)) return;
  ReplicatedMaster& victim = world_.Chance(700) ? leader : group_.AnyStandby();
  world_.At(world_.now() + world_.Between(2, 8), [this, &victim] { Strike(victim); });
}

// The quota is raised again later, but only the masters clear the alarm.
void MasterFaults::FillEtcd() {
  world_.CountFault("etcd reached its quota");
  world_.Trace("etcd reaches its quota");
  master::ModelKv& model = group_.etcd().model();
  model.limits().quota_bytes = model.database_bytes();
  world_.At(world_.now() + Duration(),
            [&model] { model.limits().quota_bytes = master::ModelKv::Limits().quota_bytes; });
}

}  // namespace cairn::sim::service
