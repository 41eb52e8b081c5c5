#include "cli/recovery/recovery_plan.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <tuple>

namespace cairn::cli {
namespace {

using Surveyed = proto::StoreSurvey;

constexpr char kRecoveryReference[] = "docs/reference/recovery.md";
// As for a handover between masters.
constexpr int64_t kMaxRecoverySkewSeconds = 60;

bool HasPosition(const Surveyed& survey) {
  return survey.condition() == Surveyed::INTACT || survey.condition() == Surveyed::SHORT_LOG;
}

bool IsOfRecoveredCluster(const RecoveryFacts& facts, const Surveyed& survey) {
  return facts.cluster.empty() || survey.cluster() == facts.cluster;
}

bool AnySourceIsGiven(const RecoveryFacts& facts) {
  return std::ranges::any_of(facts.sources, &RecoverySource::given);
}

class RecoveryPlanner {
 public:
  explicit RecoveryPlanner(const RecoveryFacts& facts) : facts_(facts), given_(AnySourceIsGiven(facts)) {}

  RecoveryPlan Plan() {
    const RecoveryPlan::Method method = Decide();
    if (plan_.refusals.empty()) plan_.method = method;
    return plan_;
  }

 private:
  using enum RecoveryPlan::Method;

  void Refuse(std::string text) { plan_.refusals.push_back(std::move(text)); }
  const RecoverySource& chosen() const { return facts_.sources[*plan_.source]; }

  template <typename Test>
  std::vector<std::string> MastersThat(Test test) const {
    std::vector<std::string> names;
    for (const OtherMaster& master : facts_.masters) {
      if (test(master)) names.push_back(master.name);
    }
    return names;
  }
  std::vector<std::string> MastersIn(OtherMaster::State state) const {
    return MastersThat([state](const OtherMaster& master) { return master.state == state; });
  }

  RecoveryPlan::Method Decide() {
    RefuseBesideLeader();
    if (!plan_.refusals.empty()) return kRefuse;
    if (facts_.resumed) return kResume;
    if (facts_.own_master == OtherMaster::kWaitsWithCopiedTail && !given_ &&
        MastersIn(OtherMaster::kRunning).empty()) {
      RefuseUnnamedSilence();
      plan_.losses.emplace_back(
          "The masters' directories are copies. Changes that the originals made since the copying began are "
          "lost, and the originals must never start again.");
      return kAcceptCopiedTails;
    }
    plan_.source = ChooseRecoverySource(facts_);
    if (RefuseForNewerMaster()) return kRefuse;
    RefuseDoubtfulChoice();
    if (!plan_.source) return kRefuse;
    RefuseRunningMasters();
    RefuseUnnamedSilence();
    RefuseSlowClock();
    const RecoveryPlan::Method method = MethodFor(chosen());
    NoteLosses(method);
    return method;
  }

  void RefuseBesideLeader() {
    std::vector<std::string> leaders = MastersIn(OtherMaster::kServing);
    if (facts_.own_master == OtherMaster::kServing && !facts_.resumed) leaders.emplace_back("this machine");
    if (leaders.empty()) return;
    Refuse(
        fmt::format("the master of {} still serves, so there is nothing to recover; `cairn machine invite "
                    "--replace NAME` "
                    "brings a lost machine back. To go back to older metadata, first run `systemctl disable "
                    "--now cairn-master` on all masters",
                    fmt::join(leaders, " and ")));
  }

  bool RefuseForNewerMaster() {
    std::optional<RecoverySource> best;
    if (plan_.source) best = chosen();
    const OtherMaster* holder = nullptr;
    for (const OtherMaster& master : facts_.masters) {
      if (given_ || !master.store || !HasPosition(*master.store)) continue;
      const RecoverySource theirs{.survey = *master.store};
      if (best && !IsNewerSource(theirs, *best)) continue;
      best = theirs;
      holder = &master;
    }
    if (holder != nullptr)
      Refuse(fmt::format("the newest metadata is the store of {}; run this command there", holder->name));
    return holder != nullptr;
  }

  // Nothing older is taken in the place of what may be the newest, unless the administrator names it.
  void RefuseDoubtfulChoice() {
    std::set<std::string> clusters;
    for (const RecoverySource& source : facts_.sources) {
      const Surveyed& survey = source.survey;
      if (given_ && !source.given) continue;
      if (WhyUnusable(facts_, source).empty()) {
        clusters.insert(survey.cluster());
      } else if (source.kind == RecoverySource::kStore && survey.condition() == Surveyed::UNREADABLE) {
        return Refuse(fmt::format("{} cannot be read ({}); repair that, or name other metadata with --from",
                                  survey.path(), survey.problem()));
      } else if (HasPosition(survey) && !survey.key_problem().empty() && !facts_.cluster.empty() &&
                 survey.cluster() == facts_.cluster && plan_.source && IsNewerSource(source, chosen())) {
        return Refuse(fmt::format(
            "{} is the newest metadata, but {}; give that key, or name older metadata with --from",
            survey.path(), survey.key_problem()));
      }
    }
    if (clusters.size() > 1) {
      Refuse("the metadata found is of several clusters; name one with --from, or give its disks");
    } else if (!plan_.source) {
      RefuseWithoutSource();
    } else if (!given_ && !chosen().survey.newer_masters().empty()) {
      Refuse(fmt::format(
          "etcd knows of a newer store on {}; run this command there. If that store is lost, add --from {}",
          fmt::join(chosen().survey.newer_masters(), " and "), chosen().survey.path()));
    }
  }

  void RefuseWithoutSource() {
    const auto running = MastersThat([](const auto& each) { return each.state != OtherMaster::kSilent; });
    std::string elsewhere;
    if (!running.empty()) {
      elsewhere = fmt::format("; or run this command on {}", fmt::join(running, " or "));
    } else if (!facts_.copy_places.empty()) {
      elsewhere = fmt::format("; copies were kept on the disks of {}", fmt::join(facts_.copy_places, ", "));
    }
    Refuse(
        facts_.sources.empty()
            ? "there is no metadata here; name all data disks of this machine with --disk, or a backup with "
              "--from" +
                  elsewhere
            : "none of the metadata found can be used; check the cluster key, or name a backup with --from" +
                  elsewhere);
  }

  // They could regain etcd's quorum, and then there would be two leaders.
  void RefuseRunningMasters() {
    const auto running = MastersThat([](const auto& each) { return each.state != OtherMaster::kSilent; });
    if (running.empty()) return;
    const auto unknown = MastersThat([](const OtherMaster& each) {
      return each.state != OtherMaster::kSilent &&
             (!each.store || each.store->condition() == Surveyed::UNREADABLE);
    });
    const auto all = MastersThat([](const OtherMaster&) { return true; });
    if (!given_ && !unknown.empty()) {
      Refuse(
          fmt::format("the store of {} could not be compared, and may be newer; run this command there first",
                      fmt::join(unknown, " and ")));
    }
    Refuse(
        fmt::format("the master still runs on {}{}; run `systemctl disable --now cairn-master` there, and "
                    "repeat this command with --stopped {}",
                    fmt::join(running, " and "), given_ || !unknown.empty() ? "" : ", with no newer metadata",
                    fmt::join(all, ",")));
  }

  void RefuseUnnamedSilence() {
    const auto unnamed = MastersThat([this](const OtherMaster& master) {
      return master.state == OtherMaster::kSilent && std::ranges::count(facts_.stopped, master.name) == 0 &&
             std::ranges::count(facts_.stopped, master.host) == 0;
    });
    if (unnamed.empty()) return;
    Refuse(fmt::format(
        "no master answers on {}, but it may only be cut off. If it can be started or reached, do that: the "
        "cluster may go on without loss. Otherwise make sure that it is stopped for good, and add --stopped "
        "{}",
        fmt::join(unnamed, " and "), fmt::join(MastersIn(OtherMaster::kSilent), ",")));
  }

  // New ids derive from the clock, and must lie above those of every earlier recovery.
  void RefuseSlowClock() {
    const int64_t behind_seconds = chosen().survey.unix_seconds() - facts_.now_unix_seconds;
    if (behind_seconds <= kMaxRecoverySkewSeconds || MethodFor(chosen()) == kStart) return;
    Refuse(
        fmt::format("this machine's clock is {} s behind the time of {}; set it, as with `timedatectl "
                    "set-ntp true`. If the "
                    "other clock was wrong, see {}",
                    behind_seconds, chosen().survey.path(), kRecoveryReference));
  }

  RecoveryPlan::Method MethodFor(const RecoverySource& source) const {
    if (source.kind != RecoverySource::kStore) return kRestore;
    const Surveyed& store = source.survey;
    const bool superseded = std::ranges::any_of(facts_.sources, [&](const RecoverySource& other) {
      return HasPosition(other.survey) && other.survey.cluster() == store.cluster() &&
             IsNewerSource(other, source);
    });
    const bool sound = !store.replicated() && !store.out_of_date() && store.condition() == Surveyed::INTACT;
    return sound && (store.restored() || !superseded) ? kStart : kRollBack;
  }

  void NoteLosses(RecoveryPlan::Method method) {
    const RecoverySource& source = chosen();
    const Surveyed& survey = source.survey;
    std::vector<std::string>& losses = plan_.losses;
    if (method == kRestore) {
      losses.emplace_back("Changes after that time are lost, and what was revoked since is valid again.");
    } else if (survey.out_of_date()) {
      losses.emplace_back("A chunkserver has seen changes that this store lacks. They are lost.");
    } else if (survey.condition() == Surveyed::SHORT_LOG) {
      losses.emplace_back("The changes after the damage in its log are lost.");
    } else if (survey.replicated()) {
      losses.emplace_back(
          "Changes that never reached this master are lost, normally none or the last moments'.");
    }
    const auto newer = [&](const RecoverySource& other) {
      return WhyUnusable(facts_, other).empty() && IsNewerSource(other, source);
    };
    if (const auto other = std::ranges::find_if(facts_.sources, newer); other != facts_.sources.end())
      losses.push_back(fmt::format("{} is newer, and is not used.", other->survey.path()));
    if (const auto silent = MastersIn(OtherMaster::kSilent); !silent.empty()) {
      losses.push_back(
          fmt::format("If the store of {} survives, it may be newer: with its master running, this command "
                      "compares them.",
                      fmt::join(silent, " or ")));
    }
    const bool whole = source.kind == RecoverySource::kStore && !survey.out_of_date() &&
                       survey.condition() == Surveyed::INTACT;
    if (!whole && !facts_.copy_places.empty()) {
      losses.push_back(
          fmt::format("Only this machine's disks were read. Those of {} may hold a newer copy, which "
                      "--dry-run shows there.",
                      fmt::join(facts_.copy_places, ", ")));
    }
  }

  const RecoveryFacts& facts_;
  const bool given_;
  RecoveryPlan plan_;
};

}  // namespace

bool IsNewerSource(const RecoverySource& a, const RecoverySource& b) {
  const Surveyed& first = a.survey;
  const Surveyed& second = b.survey;
  // A store that ran on an etcd from a snapshot has grown without the changes that the other one has.
  if (a.kind == RecoverySource::kStore && b.kind == RecoverySource::kStore &&
      first.out_of_date() != second.out_of_date())
    return second.out_of_date();
  // Such a store, like a restored one, has raised its epochs without serving.
  const auto unproven = [](const Surveyed& survey) { return survey.restored() || survey.out_of_date(); };
  const auto changes = [](const Surveyed& survey) {
    return survey.log_index() - (survey.restored() ? 1 : 0);
  };
  if (unproven(first) || unproven(second)) return changes(first) > changes(second);
  const bool logs = first.replicated() && second.replicated() && a.kind == b.kind;
  const auto rank = [logs](const Surveyed& survey) {
    return std::tuple(survey.epochs(), survey.log_index(), logs ? survey.sequence() : 0,
                      logs ? survey.tail_bytes() : 0);
  };
  return rank(first) > rank(second);
}

std::string WhyUnusable(const RecoveryFacts& facts, const RecoverySource& source) {
  const Surveyed& survey = source.survey;
  if (survey.condition() == Surveyed::EMPTY) return "it is empty";
  // A restore opens no backup with a short log.
  if (!HasPosition(survey) ||
      (source.kind != RecoverySource::kStore && survey.condition() != Surveyed::INTACT))
    return survey.problem().empty() ? "it cannot be read" : survey.problem();
  if (!IsOfRecoveredCluster(facts, survey)) return "it is of another cluster, " + survey.cluster();
  if (survey.open() && facts.needs_security)
    return fmt::format("it is of a cluster without security (see {})", kRecoveryReference);
  return survey.key_problem();
}

std::optional<size_t> ChooseRecoverySource(const RecoveryFacts& facts) {
  const bool given = AnySourceIsGiven(facts);
  std::optional<size_t> best;
  for (size_t index = 0; index < facts.sources.size(); ++index) {
    const RecoverySource& source = facts.sources[index];
    if ((given && !source.given) || !WhyUnusable(facts, source).empty()) continue;
    if (!best || IsNewerSource(source, facts.sources[*best]) ||
        (source.kind < facts.sources[*best].kind && !IsNewerSource(facts.sources[*best], source)))
      best = index;
  }
  return best;
}

RecoveryPlan PlanRecovery(const RecoveryFacts& facts) { return RecoveryPlanner(facts).Plan(); }

}  // namespace cairn::cli
