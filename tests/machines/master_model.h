// Machines, their units, etcd and the registry, as far as the planner's steps affect them. It records the
// first broken promise. master_plan_test.cc supplies the schedule and the faults.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <sstream>

#include "cli/machine/master_plan.h"

namespace cairn::cli::model {

using Record = proto::MachineRecord;
using Writes = std::deque<std::function<void()>>;

// What a kill takes away.
struct SyncRun {
  std::optional<proto::MachineView> view;
  std::optional<Result<EtcdMembership>> members;
  int faults_at_start = 0;
  Writes writes;
};

struct Node {
  Record record;      // the registry's
  bool known = true;  // false after a restore of an older registry
  bool hung = false;
  bool lost = false;
  MasterFacts facts;
  bool founds = false;  // etcd.conf has the state "new"
  std::string configured_endpoints;
  std::string data_token;
  uint64_t data_id = 0;
  bool runs_with_etcd = false;
  bool has_store = false;
  int paused_until = 0;
  SyncRun run;
  MasterStep last;

  bool up() const { return !hung && !lost; }
  bool member() const { return known && record.state() == Record::MEMBER; }
  bool leaving() const { return known && record.state() == Record::LEAVING; }
  bool can_lead() const { return up() && has_store && facts.master == UnitState::kRunning; }
};

struct World {
  using enum MasterStep::Kind;
  static constexpr int kFiveSeconds = 10;  // in ticks

  std::deque<Node> nodes;
  std::map<std::string, EtcdMembership> etcds;  // by token
  EtcdMembership before_last_change;
  std::set<uint64_t> ids_with_data;
  proto::EtcdFounding founding;
  std::string log_token;  // of the etcd that has or had the masters' log
  bool replicated = false;
  bool single_by_choice = false;
  Node* leader = nullptr;
  int now = 0;
  int connected_since = 0;
  int faults = 0;
  uint64_t serial = 10'000'000;
  std::string broken;

  void Require(bool holds, const char* otherwise) {
    if (!holds && broken.empty()) broken = otherwise;
  }

  const Node* Holder(uint64_t id) const {
    for (const Node& node : nodes) {
      if (node.data_id == id && !node.lost && node.facts.etcd == UnitState::kRunning) return &node;
    }
    return nullptr;
  }
  bool Answers(uint64_t id) const { return Holder(id) != nullptr && Holder(id)->up(); }
  static bool Majority(const EtcdMembership& members, const std::function<bool(uint64_t)>& counts) {
    size_t voters = 0;
    size_t counted = 0;
    for (const EtcdPeer& member : members) {
      voters += !member.learner;
      counted += !member.learner && counts(member.id);
    }
    return counted > voters / 2;
  }
  bool Quorum(const std::string& token) {
    return Majority(etcds[token], [this](uint64_t id) { return Answers(id); });
  }
  bool Serves() { return leader->can_lead() && (replicated ? Quorum(log_token) : !leader->runs_with_etcd); }

  Result<EtcdMembership> List(const std::string& token) {
    if (!Quorum(token)) return Status(StatusCode::kUnavailable, "no quorum");
    EtcdMembership members = etcds[token];
    for (EtcdPeer& member : members) member.healthy = !member.learner && Answers(member.id);
    return members;
  }

  std::optional<proto::MachineView> Sync(Node& caller) {
    if (!caller.known || !Serves()) return std::nullopt;
    proto::MachineReport& report = *caller.record.mutable_report();
    report.set_set_up(true);
    report.set_votes(caller.facts.votes);
    report.set_etcd_endpoints(caller.facts.endpoints);
    proto::MachineView view;
    *view.mutable_self() = caller.record;
    *view.mutable_founding() = founding;
    view.set_replicated(replicated);
    if (replicated) view.set_leader(leader->record.name());
    std::multimap<std::string, const Record*> by_name;
    for (const Node& node : nodes) {
      if (node.member() || node.leaving()) by_name.emplace(node.record.name(), &node.record);
      if (replicated && &node != leader && node.can_lead()) view.add_standbys(node.record.name());
    }
    for (const auto& [name, record] : by_name) *view.add_masters() = *record;
    return view;
  }

  // What the daemons do by themselves.
  void Tick() {
    ++now;
    for (Node& node : nodes) {
      if (!node.up()) continue;
      if (node.facts.etcd != UnitState::kStopped) RunEtcd(node);
      if (node.facts.master != UnitState::kRunning || !node.runs_with_etcd) continue;
      if (replicated) {
        node.has_store = node.has_store || Serves();
        if (!leader->can_lead() && node.has_store) leader = &node;
      } else if (&node == leader && Quorum(node.data_token)) {
        Require(node.data_token == founding.token(), "two clusters: the log went to an abandoned etcd");
        Require(!single_by_choice, "converted against the administrator's will");
        replicated = true;
        log_token = node.data_token;
      }
    }
  }

  void RunEtcd(Node& node) {
    if (node.data_id == 0) StartWithoutData(node);
    node.facts.has_etcd_data = node.data_id != 0;
    node.facts.etcd = node.data_id != 0 ? UnitState::kRunning : UnitState::kFailing;
    if (node.data_id == 0) return;
    EtcdMembership& members = etcds[node.data_token];
    const auto own = std::ranges::find(members, node.data_id, &EtcdPeer::id);
    if (own == members.end()) {
      node.facts.etcd = UnitState::kStopped;  // a removed member exits with 0
    } else if (own->client_url.empty() && Quorum(node.data_token)) {
      own->name = node.record.name() + "-" + node.data_token;
      own->client_url = EtcdClientUrl(node.record);
      connected_since = now;
    }
  }

  void StartWithoutData(Node& node) {
    EtcdMembership initial;
    std::istringstream entries(node.facts.initial_cluster);
    for (std::string name, url; std::getline(entries, name, '=') && std::getline(entries, url, ',');)
      initial.push_back(
          {.id = std::hash<std::string>()(url + node.facts.founding), .name = name, .peer_url = url});
    EtcdMembership& members = etcds[node.facts.founding];
    const auto same = [](const EtcdPeer& a, const EtcdPeer& b) { return a.peer_url == b.peer_url; };
    if (!node.founds && (initial.size() == 1 || !std::ranges::is_permutation(initial, members, same))) return;
    if (members.empty()) members = initial;
    node.data_id = FindEtcdPeer(node.founds ? initial : members, EtcdPeerUrl(node.record))->id;
    node.data_token = node.facts.founding;
    Require(ids_with_data.insert(node.data_id).second,
            "two clusters: a member started afresh under its old id");
  }

  // etcd's own checks count a hung member as connected.
  void ChangeMembers(const Node& node, const MasterStep& step) {
    const std::string& token = node.run.view->founding().token();
    if (!Quorum(token)) return;
    EtcdMembership next = etcds[token];
    const bool settled = now >= connected_since + kFiveSeconds;
    const auto target = std::ranges::find(next, step.member, &EtcdPeer::id);
    if (step.kind == kAddLearner) {
      const std::string url = EtcdPeerUrl(node.record);
      const auto hinders = [&](const EtcdPeer& each) {
        return each.learner || each.peer_url == url || Holder(each.id) == nullptr;
      };
      if (!settled || std::ranges::any_of(next, hinders)) return;
      next.push_back({.id = ++serial, .peer_url = url, .learner = true});
    } else if (target == next.end()) {
      return;
    } else if (step.kind == kPromote) {
      if (target->client_url.empty()) return;
      target->learner = false;
    } else {
      const Node* holder = Holder(step.member);
      const bool checked = holder != nullptr && !target->learner;
      next.erase(target);
      if (checked && !(settled && Majority(next, [this](uint64_t id) { return Holder(id) != nullptr; })))
        return;
      Require(holder == nullptr || !holder->member(), "a sound member was removed");
    }
    before_last_change = std::exchange(etcds[token], next);
  }

  void ChooseFounders(const Node& caller) {
    if (!Serves() || !founding.token().empty()) return;
    proto::EtcdFounding chosen;
    chosen.set_token(std::to_string(++serial));
    chosen.add_machines(caller.record.id());
    for (const Node& node : nodes) {
      if (&node != &caller && node.member() && node.record.report().set_up() && chosen.machines_size() < 3)
        chosen.add_machines(node.record.id());
    }
    if (chosen.machines_size() == 3) founding = chosen;
  }

  void FinishRemoval(Node& node) {
    if (!Serves() || !node.leaving() || (replicated && node.can_lead())) return;
    node.record.set_state(Record::REMOVED);
    const EtcdPeer* member = FindEtcdPeer(etcds[log_token], EtcdPeerUrl(node.record));
    Require(!replicated || member == nullptr || member->learner, "a removed machine still votes");
    if (replicated) return;
    founding.Clear();
    single_by_choice = false;
  }

  static void StartMaster(Node& node) {
    node.facts.master = UnitState::kRunning;
    node.runs_with_etcd = node.facts.master_has_etcd;
  }

  // The writes of cli/machine/master_role.cc, in its order. A kill may fall between any two.
  Writes WritesOf(Node& node, const MasterStep& step) {
    MasterFacts& facts = node.facts;
    const auto configure = [&, step] {
      facts.initial_cluster = step.value, node.founds = step.kind == kFoundEtcd;
    };
    const EtcdPhase first = step.kind == kFoundEtcd ? EtcdPhase::kFounding : EtcdPhase::kJoining;
    switch (step.kind) {
      case kRequestFounding:
        return {[&] { ChooseFounders(node); }};
      case kFinishRemoval:
        return {[this, step] { FinishRemoval(nodes[std::stoul(step.value)]); }};
      case kResetEtcd:
        return {[&] { facts.votes = false, facts.phase = EtcdPhase::kResetting; },
                [&] { facts.etcd = UnitState::kStopped; },
                [&] { node.data_id = 0, facts.has_etcd_data = false; },
                [&] { facts.phase = EtcdPhase::kEmpty; }};
      case kFoundEtcd:
      case kJoinEtcd:
        return {configure,
                [&, first] { facts.founding = node.run.view->founding().token(), facts.phase = first; },
                [&] { facts.etcd = UnitState::kRunning; }};
      case kSealEtcd:
        return {configure, [&] { facts.phase = EtcdPhase::kSealed; }};
      case kAddLearner:
      case kPromote:
      case kRemoveMember:
        return {[&, step] { ChangeMembers(node, step); }};
      default:
        return MasterWritesOf(node, step);
    }
  }

  static Writes MasterWritesOf(Node& node, const MasterStep& step) {
    MasterFacts& facts = node.facts;
    const std::string endpoints =
        step.kind == kStartMaster && facts.master_has_etcd ? node.configured_endpoints : step.value;
    const auto configure = [&, endpoints] {
      facts.master_has_etcd = true, node.configured_endpoints = endpoints;
    };
    const auto start = [&] { StartMaster(node); };
    const auto save = [&, endpoints] { facts.votes = true, facts.endpoints = endpoints; };
    const auto converted = [&] { facts.converting = false; };
    const auto rewrite = [&, configure] { facts.rewriting = true, configure(); };
    const auto rewritten = [&, save] { save(), facts.rewriting = false; };
    switch (step.kind) {
      case kConvert:
        return {[&] { facts.converting = true; }, configure, start};
      case kStartMaster:
        return {configure, converted, start, save};
      case kRestartMaster:
        return {rewrite, start, rewritten};
      case kWriteEndpoints:
        return {rewrite, rewritten};
      case kResumeVoting:
        return {[&] { facts.votes = true; }};
      case kDetachMaster:
        return {[&] { facts.master_has_etcd = false; }, [&] { facts.votes = false, facts.endpoints.clear(); },
                converted};
      case kStopMaster:
        return {[&] { facts.master = UnitState::kStopped; }};
      default:
        return {};
    }
  }
};

}  // namespace cairn::cli::model
