#include "cli/machine/master_plan.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <vector>

#include "common/identity/machine.h"

namespace cairn::cli {
namespace {

class MasterPlanner {
 public:
  MasterPlanner(const proto::MachineView& view, const MasterFacts& facts,
                const std::optional<EtcdSurvey>& survey)
      : view_(view), self_(view.self()), token_(view.founding().token()), facts_(facts), survey_(survey) {
    for (const Machine& machine : view.masters())
      (machine.state() == Machine::MEMBER ? staying_ : leaving_).push_back(&machine);
  }

  MasterStep Next() const {
    if (facts_.phase == EtcdPhase::kResetting) return {kResetEtcd};
    const bool first_start = facts_.phase == EtcdPhase::kFounding || facts_.phase == EtcdPhase::kJoining;
    if (first_start && facts_.has_etcd_data && facts_.founding == token_)
      return {.kind = kSealEtcd, .value = InitialEntry(self_)};
    if (self_.state() != Machine::MEMBER) return Leave();
    if (!view_.replicated()) return BeforeConversion();
    if (token_.empty()) return BesideUnknownEtcd();
    if (leaving_.empty() || !Coordinates()) return OwnStep();
    // A removal may have to wait for the repair of this machine's own member.
    MasterStep removal = WithMembers(&MasterPlanner::RemoveLeaving);
    if (removal.kind != kBlocked) return removal;
    const MasterStep own = OwnStep();
    return own.kind > kSurvey ? own : removal;
  }

 private:
  using enum MasterStep::Kind;
  using Machine = proto::MachineRecord;
  static constexpr int kFounders = 3;

  bool Coordinates() const {
    if (facts_.master != UnitState::kRunning) return false;
    return view_.replicated() ? view_.leader() == self_.name() : facts_.converting || !facts_.master_has_etcd;
  }
  bool Founds(const Machine& machine) const {
    return std::ranges::count(view_.founding().machines(), machine.id()) != 0;
  }
  bool CanLead(const Machine& machine) const {
    return machine.name() == view_.leader() || std::ranges::count(view_.standbys(), machine.name()) != 0;
  }
  static bool HasServed(const Machine& machine) { return !machine.report().etcd_endpoints().empty(); }
  bool HasMember() const { return facts_.phase != EtcdPhase::kUnused && facts_.phase != EtcdPhase::kEmpty; }
  bool HasCurrentData() const {
    return facts_.phase == EtcdPhase::kSealed && facts_.has_etcd_data && facts_.founding == token_;
  }
  const EtcdMembership& members() const { return *survey_->members; }

  const Machine* MachineOf(const EtcdPeer& member) const {
    const auto found = std::ranges::find(view_.masters(), member.peer_url, EtcdPeerUrl);
    return found == view_.masters().end() ? nullptr : &*found;
  }

  std::string InitialEntry(const Machine& machine) const {
    return machine.name() + EtcdNameSuffix(view_) + "=" + EtcdPeerUrl(machine);
  }

  std::string Endpoints(const std::function<bool(const Machine&)>& included) const {
    std::vector<std::string> addresses;
    for (const Machine* machine : staying_) {
      if (included(*machine))
        addresses.push_back(identity::MachineAddress(machine->host(), identity::kMachineEtcdPort));
    }
    return fmt::format("{}", fmt::join(addresses, ","));
  }

  bool QuorumWithout(const EtcdPeer& going) const {
    int margin = 0;
    for (const EtcdPeer& member : members()) {
      if (member.id != going.id && !member.learner) margin += member.healthy ? 1 : -1;
    }
    return going.learner || margin > 0;
  }

  MasterStep Removal(const EtcdPeer& member) const {
    const Machine* machine = MachineOf(member);
    return {.kind = kRemoveMember,
            .text = machine != nullptr ? machine->name() : member.peer_url,
            .member = member.id};
  }
  static MasterStep Finish(const Machine& machine) { return {kFinishRemoval, machine.name(), machine.id()}; }
  MasterStep AwaitRemoval() const { return {kWait, "the removal of " + leaving_.front()->name()}; }

  MasterStep AwaitOwnEtcd() const {
    if (facts_.etcd == UnitState::kRunning) return {kWait, "this machine's etcd member to start"};
    return {kBlocked, "cairn-etcd.service, which does not run: see `journalctl -u cairn-etcd`, and start it"};
  }

  MasterStep AwaitMember(const EtcdPeer& member) const {
    const Machine* machine = MachineOf(member);
    if (machine == nullptr) {
      return {kBlocked, fmt::format("the etcd member at {}, which belongs to no machine: start it, or run "
                                    "`etcdctl member remove {:x}`",
                                    member.peer_url, member.id)};
    }
    return {kBlocked,
            fmt::format(
                "the etcd member of {0}, which {1}; if that machine is lost, run `cairn machine remove {0}`",
                machine->name(), member.learner ? "joins first" : "does not answer yet")};
  }

  const EtcdPeer* DeadVoter() const {
    const auto found =
        std::ranges::find_if(members(), [](const EtcdPeer& each) { return !each.learner && !each.healthy; });
    return found == members().end() ? nullptr : &*found;
  }

  // Members are matched to machines by address, and a replacement may have its predecessor's. So the list
  // counts only if the machines were the same before and after it was read.
  MasterStep WithMembers(MasterStep (MasterPlanner::*decide)() const) const {
    if (!survey_) return {kSurvey};
    const proto::MachineView& after = survey_->view_after;
    const auto same = [](const Machine& a, const Machine& b) {
      return a.id() == b.id() && a.state() == b.state();
    };
    if (after.founding().token() != token_ || after.replicated() != view_.replicated() ||
        !std::ranges::equal(view_.masters(), after.masters(), same))
      return {kWait, "the other machines' steps"};
    if (survey_->members.ok()) return (this->*decide)();
    if (!view_.replicated() && facts_.phase == EtcdPhase::kSealed && !facts_.has_etcd_data) {
      return {kBlocked,
              "the other etcd members: this one has lost its data; if a second one has too, run `cairn "
              "machine leave` and join again"};
    }
    return {kBlocked, fmt::format("etcd on the masters' machines, at TCP ports {} and {} ({})",
                                  identity::kMachineEtcdPeerPort, identity::kMachineEtcdPort,
                                  survey_->members.status().message())};
  }

  MasterStep Leave() const {
    if (facts_.master == UnitState::kStopped) return {kWait, "the leader's machine to finish the removal"};
    const auto succeeds = [this](const Machine* other) { return HasServed(*other) && CanLead(*other); };
    if (Coordinates() && std::ranges::none_of(staying_, succeeds))
      return {kBlocked, "another master that can take over: see `cairn master list`"};
    return {kStopMaster};
  }

  MasterStep BeforeConversion() const {
    if (Coordinates() && !leaving_.empty()) {
      // The removal drops the founding, so the master must not find it in its configuration at its next
      // start.
      return facts_.converting ? MasterStep{kDetachMaster} : Finish(*leaving_.front());
    }
    if (const auto held = AfterReturnToOneMaster()) return *held;
    if (HasMember() && facts_.founding != token_) return {kResetEtcd};
    const auto ready =
        std::ranges::count_if(staying_, [](const Machine* each) { return each->report().set_up(); });
    if (token_.empty() && ready < kFounders) return {};
    if (!leaving_.empty()) return AwaitRemoval();
    if (token_.empty() && Coordinates()) return {kRequestFounding};
    if (!Founds(self_)) return {kWait, "the first master's machine to found etcd"};
    if (facts_.founding != token_ || facts_.phase == EtcdPhase::kFounding) return Found();
    const MasterStep step = OwnStep();
    return facts_.converting && Coordinates() && step.kind == kBlocked ? MasterStep{kDetachMaster} : step;
  }

  // A single master in a cluster that had several is an administrator's decision. It stands until all other
  // machines whose masters used the old log have joined again or been removed.
  std::optional<MasterStep> AfterReturnToOneMaster() const {
    const bool served = !facts_.endpoints.empty() || (facts_.master_has_etcd && !facts_.converting);
    const auto others = std::ranges::count_if(
        staying_, [this](const Machine* each) { return each->id() != self_.id() && HasServed(*each); });
    const std::string advice = fmt::format(
        "{}; for failover, the other masters' machines must join again, or be removed", kBackToOneMaster);
    if (!served && others == 0) return std::nullopt;
    // No wait, so that the machines can join one after the other.
    if (!served) return MasterStep{kIdle, advice};
    if (Coordinates() && others == 0 && token_.empty()) return MasterStep{kDetachMaster};
    return MasterStep{kIdle, facts_.phase == EtcdPhase::kUnused ? "" : advice};
  }

  // Somebody else's etcd, or a restored backup from before the founding.
  MasterStep BesideUnknownEtcd() const {
    for (const Machine* machine : leaving_) {
      if (Coordinates() && !machine->report().votes()) return Finish(*machine);
    }
    if (facts_.master_has_etcd && !HasMember()) return {};
    const std::string trouble =
        "the masters use an etcd of which the cluster has no record: manage it by hand, or go back to one "
        "master";
    return facts_.master_has_etcd ? MasterStep{kIdle, trouble}
                                  : MasterStep{kBlocked, "the administrator, since " + trouble};
  }

  MasterStep Reset() const {
    if (facts_.phase == EtcdPhase::kUnused && facts_.etcd == UnitState::kRunning)
      return {kBlocked, "cairn-etcd.service, which was started by hand: stop it"};
    return {kResetEtcd};
  }

  MasterStep Found() const {
    if (facts_.phase == EtcdPhase::kUnused) return Reset();
    if (facts_.phase == EtcdPhase::kFounding && facts_.etcd != UnitState::kStopped) return AwaitOwnEtcd();
    std::vector<std::string> entries;
    for (const Machine* machine : staying_) {
      if (Founds(*machine)) entries.push_back(InitialEntry(*machine));
    }
    if (std::ssize(entries) != kFounders)
      return {kBlocked, "a new founding of etcd: remove this machine and join it again"};
    return {.kind = kFoundEtcd, .value = fmt::format("{}", fmt::join(entries, ","))};
  }

  MasterStep RemoveLeaving() const {
    // Dead members go first, which can only help the quorum.
    const EtcdPeer* next = nullptr;
    for (const Machine* machine : leaving_) {
      const EtcdPeer* member = FindEtcdPeer(members(), EtcdPeerUrl(*machine));
      if (member == nullptr) return Finish(*machine);
      if (next == nullptr || !member->healthy) next = member;
    }
    if (QuorumWithout(*next)) return Removal(*next);
    if (const EtcdPeer* dead = DeadVoter()) return ClearAway(*dead);
    return {kBlocked, "another etcd member: the last one cannot be removed"};
  }

  // Set-up leaves a member without a machine if it was added during its machine's removal, or after a backup
  // that has been restored. Members that an administrator named stay.
  MasterStep ClearAway(const EtcdPeer& obstacle) const {
    const bool ours =
        obstacle.name.empty() ? obstacle.learner : obstacle.name.ends_with(EtcdNameSuffix(view_));
    return ours && MachineOf(obstacle) == nullptr && QuorumWithout(obstacle) ? Removal(obstacle)
                                                                             : AwaitMember(obstacle);
  }

  MasterStep OwnStep() const {
    // A stopped unit is the administrator's, who may be moving its data.
    if (facts_.votes &&
        (facts_.etcd == UnitState::kStopped || (facts_.etcd == UnitState::kRunning && HasCurrentData())))
      return FollowEndpoints();
    if (facts_.phase == EtcdPhase::kUnused) return leaving_.empty() ? Reset() : AwaitRemoval();
    return WithMembers(&MasterPlanner::Admit);
  }

  MasterStep Admit() const {
    const EtcdPeer* own = FindEtcdPeer(members(), EtcdPeerUrl(self_));
    if (own == nullptr) return HasMember() ? Reset() : Grow(nullptr);
    if (HasCurrentData()) {
      if (facts_.etcd != UnitState::kRunning) return AwaitOwnEtcd();
      if (own->learner) return Grow(own);
      return own->healthy ? Serve() : AwaitOwnEtcd();
    }
    const bool joining = facts_.phase == EtcdPhase::kJoining && facts_.founding == token_;
    if (own->learner && own->client_url.empty() && (joining || !HasMember())) return Join();
    // Raft cannot take back a member that forgot its votes, so it needs a new id.
    if (!QuorumWithout(*own)) return {kBlocked, "the other etcd members: this one has lost its data"};
    if (HasMember()) return Reset();
    if (own->healthy)
      return {kBlocked, "another machine's etcd, which answers at " + own->client_url + ": stop it"};
    return Removal(*own);
  }

  // Adds this machine as a learner, or promotes it.
  MasterStep Grow(const EtcdPeer* own) const {
    if (!leaving_.empty()) return AwaitRemoval();
    if (const EtcdPeer* dead = DeadVoter()) return ClearAway(*dead);
    if (own != nullptr) return {.kind = kPromote, .member = own->id};
    const auto learner = std::ranges::find_if(members(), &EtcdPeer::learner);
    return learner == members().end() ? MasterStep{kAddLearner} : ClearAway(*learner);
  }

  // etcd starts only if its initial cluster has exactly the present members.
  MasterStep Join() const {
    std::vector<std::string> entries;
    for (const EtcdPeer& member : members()) {
      entries.push_back(member.peer_url == EtcdPeerUrl(self_)
                            ? InitialEntry(self_)
                            : fmt::format("{:x}={}", member.id, member.peer_url));
    }
    const std::string cluster = fmt::format("{}", fmt::join(entries, ","));
    if (HasMember() && facts_.etcd != UnitState::kStopped && cluster == facts_.initial_cluster)
      return AwaitOwnEtcd();
    return {.kind = kJoinEtcd, .value = cluster};
  }

  // This machine's member is a healthy voter.
  MasterStep Serve() const {
    const std::string endpoints = Endpoints([this](const Machine& machine) {
      const EtcdPeer* member = FindEtcdPeer(members(), EtcdPeerUrl(machine));
      return member != nullptr && !member->learner;
    });
    if (view_.replicated())
      return {.kind = facts_.endpoints.empty() ? kStartMaster : kResumeVoting, .value = endpoints};
    if (const EtcdPeer* dead = DeadVoter()) return AwaitMember(*dead);
    if (!Coordinates()) return {kWait, "the first master to move its log to etcd"};
    if (std::ranges::count_if(members(), &EtcdPeer::healthy) < kFounders)
      return {kBlocked, "etcd's third voter"};
    return {.kind = kConvert, .value = endpoints};
  }

  MasterStep FollowEndpoints() const {
    const bool running = facts_.master == UnitState::kRunning;
    if (running && !CanLead(self_))
      return {kWait, "this machine's master to catch up: see `cairn master list`"};
    if (facts_.master == UnitState::kFailing)
      return {kBlocked, "cairn-master.service, which does not run: see `journalctl -u cairn-master`"};
    for (const Machine* other : staying_) {
      if (facts_.awaits_founders && Founds(self_) && Founds(*other) && !CanLead(*other))
        return {kWait, "the master of " + other->name() + " to become a standby"};
    }
    const std::string wanted = Endpoints([](const Machine&) { return true; });
    const auto votes = [](const Machine* each) { return each->report().votes(); };
    const bool reported = wanted == facts_.endpoints;
    if ((reported && !facts_.rewriting) || !leaving_.empty() || !std::ranges::all_of(staying_, votes))
      return {};
    // After the report, it has no turn to restart: the others take this machine for done.
    if (reported || !running || staying_.size() == 1) return {.kind = kWriteEndpoints, .value = wanted};
    for (const Machine* other : staying_) {
      const bool goes_first = other->name() < self_.name() && other->report().etcd_endpoints() != wanted;
      if (goes_first || !CanLead(*other)) return {};
    }
    return {.kind = kRestartMaster, .value = wanted};
  }

  const proto::MachineView& view_;
  const Machine& self_;
  const std::string& token_;
  const MasterFacts& facts_;
  const std::optional<EtcdSurvey>& survey_;
  std::vector<const Machine*> staying_;
  std::vector<const Machine*> leaving_;
};

}  // namespace

MasterStep PlanMasterStep(const proto::MachineView& view, const MasterFacts& facts,
                          const std::optional<EtcdSurvey>& survey) {
  return MasterPlanner(view, facts, survey).Next();
}

std::string EtcdPeerUrl(const proto::MachineRecord& machine) {
  return "https://" + identity::MachineAddress(machine.host(), identity::kMachineEtcdPeerPort);
}

std::string EtcdClientUrl(const proto::MachineRecord& machine) {
  return "https://" + identity::MachineAddress(machine.host(), identity::kMachineEtcdPort);
}

std::string EtcdNameSuffix(const proto::MachineView& view) {
  return "-" + view.founding().token().substr(0, 8);
}

}  // namespace cairn::cli
