// Runs the real planner on several modelled machines: first under faults, then until all is settled.
#include <gtest/gtest.h>

#include <cstdlib>
#include <random>

#include "tests/machines/master_model.h"

namespace cairn::cli::model {
namespace {

// Each misleads the planner as a plausible mistake would.
enum class Canary : uint8_t {
  kNone,
  kFailedListIsEmpty,
  kStaleList,
  kNoSecondView,
  kAllHealthy,
  kNoSeal,
  kForgetsConversion,
  kNoDetach,
  kNoTurns
};

class MachinesRun : World {
 public:
  MachinesRun(unsigned seed, Canary canary) : random_(seed), canary_(canary) {
    leader = &Enrol("m0");
    leader->has_store = true;
    StartMaster(*leader);
  }

  // Returns the broken promise, or nothing.
  std::string Run() {
    const size_t rarity = 2 + Below(12);
    while (now < 600 && broken.empty()) {
      if (Below(rarity) == 0) Disturb(AnyNode());
      Round();
    }
    calm_ = true;
    for (Node& node : nodes) node.hung = false;
    for (int quiet = 0; quiet < 20 && broken.empty(); quiet = Settled() ? quiet + 1 : 0) {
      if (now % 50 == 0) Administer();
      Round();
      Require(now < 3000, "it does not settle");
    }
    if (broken.empty()) return "";
    for (const Node& node : nodes)
      broken += "\n" + node.record.ShortDebugString() + (node.lost ? " lost" : "") +
                (node.known ? "" : " unknown") + ": step " + std::to_string(node.last.kind) + " " +
                node.last.text;
    return broken;
  }

  const std::set<int>& steps() const { return steps_; }

 private:
  size_t Below(size_t bound) { return random_() % bound; }
  auto Members() const { return std::ranges::count_if(nodes, &Node::member); }
  Node& AnyNode() {
    for (;;) {
      Node& node = nodes[Below(nodes.size())];
      if (!node.lost || node.member()) return node;
    }
  }

  Node& Enrol(const std::string& name = "") {
    Node& node = nodes.emplace_back();
    node.record.set_id(std::to_string(nodes.size() - 1));
    node.record.set_name(name.empty() ? "m" + node.record.id() : name);
    node.record.set_host(node.record.name());
    return node;
  }

  void Round() {
    Tick();
    for (Node& node : nodes) {
      if (!node.up() || node.paused_until > now || Below(4) == 0) continue;
      if (!calm_ && Below(30) == 0) node.run = {};
      Advance(node);
      if (!calm_ && Below(100) == 0) node.paused_until = now + static_cast<int>(Below(120));
    }
  }

  // One read or write of a sync, so that everything it has read can go stale.
  void Advance(Node& node) {
    SyncRun& run = node.run;
    if (!run.writes.empty()) {
      const bool protect = replicated && Quorum(log_token) && run.faults_at_start == faults;
      run.writes.front()();
      Require(!protect || Quorum(log_token), "a step cost the quorum");
      run.writes.pop_front();
      if (run.writes.empty()) run = {};
    } else if (run.view) {
      Decide(node);
    } else {
      run = {.view = Sync(node), .faults_at_start = faults};
      if (run.view && node.record.state() == Record::REMOVED) node.lost = true;
    }
  }

  Result<EtcdMembership> Survey(const std::string& token) {
    Result<EtcdMembership> members = List(token);
    if (!calm_ && Below(10) == 0) members = Status(StatusCode::kTimeout, "slow");
    if (canary_ == Canary::kFailedListIsEmpty && !members.ok()) return EtcdMembership();
    if (canary_ == Canary::kStaleList && !members.ok()) return before_last_change;
    if (canary_ == Canary::kAllHealthy && members.ok()) {
      for (EtcdPeer& member : *members) member.healthy = !member.learner && Holder(member.id) != nullptr;
    }
    return members;
  }

  MasterStep Plan(proto::MachineView view, MasterFacts facts, std::optional<EtcdSurvey> survey) const {
    if (canary_ == Canary::kNoSecondView && survey) survey->view_after = view;
    if (canary_ == Canary::kForgetsConversion && !view.replicated()) {
      facts.votes = false;
      facts.endpoints.clear();
      for (Record& machine : *view.mutable_masters()) machine.mutable_report()->clear_etcd_endpoints();
    }
    if (canary_ == Canary::kNoDetach && facts.converting) facts.converting = facts.master_has_etcd = false;
    if (canary_ == Canary::kNoTurns && facts.votes && view.replicated()) {
      for (Record& machine : *view.mutable_masters()) machine.set_name(view.self().name());
    }
    return PlanMasterStep(view, facts, survey);
  }

  void Decide(Node& node) {
    SyncRun& run = node.run;
    std::optional<EtcdSurvey> survey;
    if (run.members) {
      const auto after = Sync(node);
      if (!after) return;
      survey.emplace(EtcdSurvey{*run.members, *after});
    }
    node.last = Plan(*run.view, node.facts, survey);
    steps_.insert(node.last.kind);
    if (node.last.kind == kSurvey) {
      run.members = Survey(run.view->founding().token());
      return;
    }
    for (const Node& other : nodes) {
      const bool restarts = other.last.kind == kRestartMaster && other.last.value == node.last.value &&
                            !other.run.writes.empty();
      Require(!restarts || node.last.kind != kRestartMaster || other.run.faults_at_start != faults ||
                  run.faults_at_start != faults,
              "two masters restart at once");
    }
    run.writes = WritesOf(node, node.last);
    if (canary_ == Canary::kNoSeal && node.last.kind == kSealEtcd) run.writes.pop_front();
    if (run.writes.empty()) run = {};
  }

  bool Sound(const Node& node) const {
    return node.member() && !node.lost && node.has_store &&
           (!replicated || (node.data_id != 0 && node.facts.votes));
  }
  bool Dispensable(const Node& node) const {
    return std::ranges::any_of(nodes, [&](const Node& other) { return &other != &node && Sound(other); });
  }
  // Whether the cluster is meant to get over the loss without a recovery by hand.
  bool Survives(const Node& node) {
    const auto remains = [&](uint64_t id) { return id != node.data_id && Holder(id) != nullptr; };
    const bool needs_etcd = replicated || (leader->facts.has_etcd_data && !single_by_choice);
    return Dispensable(node) && (!needs_etcd || Majority(etcds[founding.token()], remains));
  }

  // Laxer than the registry, which also looks at etcd.
  bool Remove(Node& node) {
    if (!node.member() || !Serves() || !Dispensable(node)) return false;
    node.record.set_state(Record::LEAVING);
    return true;
  }

  void Disturb(Node& node) {
    ++faults;
    const size_t choice = Below(40);
    if (choice < 10) {
      if (Members() < 3 + static_cast<int>(choice / 4) && Serves()) Enrol();
    } else if (choice < 14) {
      node.hung = true;
    } else if (choice < 21) {
      for (Node& each : nodes) each.hung = false;
    } else if (choice < 25) {  // a reboot
      node.run = {};
      if (node.facts.master == UnitState::kRunning) StartMaster(node);
    } else if (choice < 28) {
      Remove(node);
    } else if (choice < 32) {
      node.lost = node.lost || Survives(node);
      if (node.lost && choice != 28 && !restored_ && Remove(node)) Enrol(node.record.name());
    } else if (choice < 35) {
      if (node.facts.phase != EtcdPhase::kSealed || !Survives(node)) return;
      node.run = {};
      node.data_id = 0;
      node.facts.has_etcd_data = false;
    } else if (choice == 35) {
      GoBackToOneMaster(node);
    } else {
      BackUpOrRestore();
    }
  }

  void GoBackToOneMaster(Node& survivor) {
    if (!replicated || !Sound(survivor)) return;
    const bool others_are_lost = Below(2) == 0;
    for (Node& node : nodes) {
      node.run = {};
      node.facts.master = UnitState::kStopped;
      node.has_store = &node == &survivor;
      node.lost = node.lost || (others_are_lost && !node.has_store);
    }
    survivor.facts.master_has_etcd = replicated = false;
    StartMaster(survivor);
    leader = &survivor;
    single_by_choice = true;
    backup_.clear();
  }

  void BackUpOrRestore() {
    if (!replicated || restored_ || std::ranges::any_of(nodes, &Node::leaving)) return;
    if (backup_.empty()) {
      for (const Node& node : nodes) backup_.push_back(node.record);
      return;
    }
    if (std::stoul(leader->record.id()) >= backup_.size() || !Sound(*leader)) return;
    restored_ = true;
    for (size_t i = 0; i < nodes.size(); ++i) {
      Node& node = nodes[i];
      node.run = {};
      node.lost = node.lost || !node.member();
      node.known = i < backup_.size();
      if (node.known) node.record = backup_[i];
      if (!node.known) node.facts.master = UnitState::kStopped;
    }
  }

  // Does what the messages ask for.
  void Administer() {
    ++faults;
    const auto emptied = [](const Node& node) {
      return node.member() && node.last.text.contains("if a second one has too");
    };
    const bool founding_failed = std::ranges::count_if(nodes, emptied) > 1;
    for (Node& node : nodes) {
      if (node.lost || single_by_choice || (!replicated && node.facts.master_has_etcd)) Remove(node);
      if (founding_failed && emptied(node)) Remove(node);
    }
    if (Members() < 3 && Serves()) Enrol();
  }

  // An idle step needed no survey, so it runs no etcdctl.
  bool Settled() {
    return replicated && Serves() && Members() >= 3 && std::ranges::all_of(nodes, [this](const Node& node) {
             if (!node.member()) return !node.leaving();
             const EtcdPeer* own = FindEtcdPeer(etcds[log_token], EtcdPeerUrl(node.record));
             return node.last.kind == kIdle && node.can_lead() && own != nullptr && !own->learner &&
                    Answers(own->id) && node.configured_endpoints == leader->configured_endpoints &&
                    std::ranges::count(node.configured_endpoints, ':') == Members();
           });
  }

  std::mt19937 random_;
  const Canary canary_;
  bool calm_ = false;
  bool restored_ = false;
  std::vector<Record> backup_;
  std::set<int> steps_;
};

TEST(MasterPlanTest, MachinesSettleOnOneClusterAndKeepItsQuorum) {
  const char* wanted = std::getenv("CAIRN_MACHINE_SEEDS");
  const auto seeds = wanted != nullptr ? std::stoul(wanted) : 300;
  std::set<int> steps;
  for (unsigned seed = 0; seed < seeds; ++seed) {
    MachinesRun run(seed, Canary::kNone);
    ASSERT_EQ(run.Run(), "") << "seed " << seed;
    steps.insert(run.steps().begin(), run.steps().end());
  }
  EXPECT_EQ(std::ssize(steps), MasterStep::kStopMaster + 1) << "some kind of step was never taken";
}

TEST(MasterPlanTest, EndpointsAreCorrectedIfTheMembersChangeBackAfterAKill) {
  EXPECT_EQ(MachinesRun(2622, Canary::kNone).Run(), "");
}

TEST(MasterPlanTest, TheAdviceHelpsIfTwoFoundersLoseTheirData) {
  EXPECT_EQ(MachinesRun(6787, Canary::kNone).Run(), "");
}

TEST(MasterPlanTest, TheModelCatchesEachCanary) {
  // Each search begins at a seed that has caught its canary, which saves time until the model changes.
  const std::vector<std::tuple<Canary, unsigned, std::string>> expected{
      {Canary::kFailedListIsEmpty, 5, "a removed machine still votes"},
      {Canary::kStaleList, 117, "a removed machine still votes"},
      {Canary::kNoSecondView, 617, "a sound member was removed"},
      {Canary::kAllHealthy, 3, "a step cost the quorum"},
      {Canary::kNoSeal, 0, "two clusters: a member"},
      {Canary::kForgetsConversion, 92, "converted against"},
      {Canary::kNoDetach, 332, "two clusters: the log"},
      {Canary::kNoTurns, 0, "two masters restart"}};
  constexpr unsigned kSeeds = 5000;
  for (const auto& [canary, first, broken] : expected) {
    unsigned seed = first;
    while (seed < kSeeds && !MachinesRun(seed, canary).Run().starts_with(broken)) ++seed;
    EXPECT_LT(seed, kSeeds) << "canary " << static_cast<int>(canary);
    RecordProperty("canary" + std::to_string(static_cast<int>(canary)), static_cast<int>(seed));
  }
}

}  // namespace
}  // namespace cairn::cli::model
