// Every order of the events in the life of a file's lease.
//
// The actors use FileLease as the client's threads do. Each step is what a thread does under one hold of the
// file's mutex; a step that returns false has to wait.
#include "client/files/file_lease.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <set>
#include <string>
#include <vector>

namespace cairn::client::testing {
namespace {

using Reason = FileLease::Reason;
using State = FileLease::State;

enum class Role : uint8_t { kReader, kWriter, kFlusher, kRecall, kDowngrade, kLowering, kPurge, kRemoval };
constexpr int kRoles = 8;
constexpr int kDone = 9;

struct Actor {
  Role role;
  int at = 0;
  bool working = false;  // an operation, on the data
  uint64_t number = 0;   // that a recall names
};

class World {
 public:
  World(const std::vector<Role>& roles, LeaseKind first) {
    for (const Role role : roles) actors_.push_back({role});
    if (first == LeaseKind::kNone) return;
    Grant(first);
    Attach();
  }

  size_t size() const { return actors_.size(); }
  bool done(size_t actor) const { return actors_[actor].at == kDone; }
  const FileLease& lease() const { return lease_; }
  const std::string& violation() const { return violation_; }

  bool Step(size_t index) {
    Actor& actor = actors_[index];
    return actor.role <= Role::kFlusher ? Operate(actor) : End(actor);
  }

  std::vector<uint64_t> Key() const {
    std::vector<uint64_t> key{static_cast<uint64_t>(lease_.state()), static_cast<uint64_t>(lease_.users()),
                              unflushed_, numbers_, tenures_};
    for (const HeldLease& each : {lease_.held(), granted_})
      key.insert(key.end(), {static_cast<uint64_t>(each.kind), each.number, each.tenure});
    for (const Actor& actor : actors_)
      key.insert(key.end(),
                 {static_cast<uint64_t>(actor.at), static_cast<uint64_t>(actor.working), actor.number});
    return key;
  }

 private:
  void Require(bool holds, const char* claim) {
    if (!holds && violation_.empty()) violation_ = claim;
  }

  void Grant(LeaseKind kind) {
    if (granted_.kind < kind)
      granted_ = {kind, ++numbers_, granted_.tenure != 0 ? granted_.tenure : ++tenures_};
  }

  void Attach() {
    if (const auto outdated = lease_.OutdatedBy(granted_)) EndLease(*outdated);
    Require(unflushed_ == 0 || unflushed_ == granted_.number, "no lease is replaced without its end");
    lease_.Attach(granted_);
  }

  // An end flushes, or counts the loss.
  void EndLease(Reason reason) {
    Require(unflushed_ == 0 || unflushed_ == lease_.held().number,
            "an end meets the lease that was written under");
    unflushed_ = 0;
    lease_.End(reason);
  }

  bool Operate(Actor& actor) {
    const LeaseKind need = actor.role == Role::kReader ? LeaseKind::kRead : LeaseKind::kWrite;
    switch (actor.at) {
      case 0:
        if (!lease_.TryEnter()) return false;
        actor.at = actor.role == Role::kFlusher ? 5 : 1;
        actor.working = actor.role == Role::kFlusher && lease_.writing();
        break;
      case 1:  // with a lease that the session may have
      case 4:  // with the one that it asked for
        if (!lease_.may_attach()) return false;
        if (granted_.kind < need) {
          lease_.Leave();
          actor.at = actor.at == 1 ? 3 : kDone;
          break;
        }
        Attach();
        actor.working = true;
        if (actor.role == Role::kWriter) unflushed_ = granted_.number;
        actor.at = 5;
        break;
      case 3:
        Grant(need);
        lease_.EnterWithGrant();
        actor.at = 4;
        break;
      default:
        actor.working = false;
        lease_.Leave();
        actor.at = kDone;
    }
    Require(!actor.working || !AnyEndIsPast(3), "nobody works between the close of the gate and the answer");
    return true;
  }

  bool AnyEndIsPast(int step) const {
    int ends = 0;
    for (const Actor& actor : actors_)
      ends += actor.role > Role::kFlusher && actor.at >= step && actor.at != kDone;
    return ends != 0;
  }

  bool End(Actor& actor) {
    const bool recall = actor.role == Role::kRecall || actor.role == Role::kDowngrade;
    switch (actor.at) {
      case 0:
        actor.number = granted_.number;
        if (actor.role == Role::kPurge || actor.role == Role::kRemoval) granted_ = {};
        break;
      case 1:
        if (!lease_.TryDrain()) return false;
        Require(!AnyEndIsPast(2), "one end at a time");
        break;
      case 2:
        if (lease_.TryClose()) break;
        if (actor.role != Role::kLowering) return false;
        return Reopen(actor);  // it is not idle
      case 3:
        for (const Actor& other : actors_) Require(!other.working, "an end has the data to itself");
        return recall ? Return(actor) : EndUnasked(actor);
      default:
        lease_.OnAnswered();
        actor.at = kDone;
        return true;
    }
    ++actor.at;
    return true;
  }

  bool Return(Actor& actor) {
    if (granted_.number <= actor.number) {
      const bool reads_on = actor.role == Role::kDowngrade && granted_.kind != LeaseKind::kNone;
      granted_ = reads_on ? HeldLease{LeaseKind::kRead, granted_.number, granted_.tenure} : HeldLease();
    }
    if (lease_.held().number > actor.number) return Reopen(actor);
    EndLease(Reason::kRecalled);
    actor.at = 4;
    return true;
  }

  bool EndUnasked(Actor& actor) {
    if (actor.role == Role::kRemoval) EndLease(Reason::kRemoved);
    if (actor.role == Role::kPurge && lease_.OutdatedBy(granted_) == Reason::kLost) EndLease(Reason::kLost);
    if (actor.role == Role::kLowering && lease_.writing()) {
      if (granted_ == lease_.held()) granted_.kind = LeaseKind::kRead;
      EndLease(Reason::kLowered);
    }
    return Reopen(actor);
  }

  bool Reopen(Actor& actor) {
    lease_.Reopen();
    actor.at = kDone;
    return true;
  }

  FileLease lease_;
  HeldLease granted_;       // what the session has
  uint64_t unflushed_ = 0;  // the lease under which the data has buffered writes
  uint64_t numbers_ = 0;
  uint64_t tenures_ = 0;
  std::vector<Actor> actors_;
  std::string violation_;
};

// Returns the first violation, with the actors in the order of their steps.
std::string Explore(const World& start, std::set<State>* reached) {
  std::set<std::vector<uint64_t>> seen;
  std::vector<std::pair<World, std::string>> pending{{start, ""}};
  while (!pending.empty()) {
    const auto [world, order] = std::move(pending.back());
    pending.pop_back();
    if (!world.violation().empty()) return world.violation() + ":" + order;
    if (!seen.insert(world.Key()).second) continue;
    const FileLease& lease = world.lease();
    reached->insert(lease.state());
    bool finished = true;
    bool moved = false;
    for (size_t actor = 0; actor < world.size(); ++actor) {
      if (world.done(actor)) continue;
      finished = false;
      World next = world;
      if (!next.Step(actor)) continue;
      moved = true;
      pending.emplace_back(std::move(next), order + " " + std::to_string(actor));
    }
    if (!finished && !moved) return "nobody waits for ever:" + order;
    constexpr std::array kAtRest{State::kNone, State::kRead, State::kWrite};
    if (finished &&
        (lease.users() != 0 || lease.state() != kAtRest.at(static_cast<size_t>(lease.held().kind))))
      return "the gate is open in the end:" + order;
  }
  return "";
}

TEST(FileLeaseTest, EveryOrderOfFourThreadsKeepsTheRules) {
  std::set<State> reached;
  for (int cast = 0; cast < kRoles * kRoles * kRoles * kRoles; ++cast) {
    std::vector<Role> roles;
    std::string names;
    for (int rest = cast; roles.size() < 4; rest /= kRoles) {
      roles.push_back(static_cast<Role>(rest % kRoles));
      names += std::to_string(rest % kRoles);
    }
    if (!std::ranges::is_sorted(roles)) continue;
    for (const LeaseKind first : {LeaseKind::kNone, LeaseKind::kRead, LeaseKind::kWrite})
      ASSERT_EQ(Explore(World(roles, first), &reached), "") << "roles " << names << ", lease " << int(first);
  }
  EXPECT_EQ(reached.size(), 6U);
}

TEST(FileLeaseTest, OnlyAnInterruptedTenureIsALoss) {
  FileLease lease;
  lease.Attach({LeaseKind::kRead, 1, 7});
  EXPECT_EQ(lease.OutdatedBy({LeaseKind::kWrite, 2, 7}), std::nullopt);
  EXPECT_EQ(lease.OutdatedBy({LeaseKind::kRead, 1, 8}), Reason::kLost);
  lease.Attach({LeaseKind::kWrite, 2, 7});
  EXPECT_EQ(lease.OutdatedBy({LeaseKind::kWrite, 3, 7}), Reason::kRenewed);
  EXPECT_EQ(lease.OutdatedBy({}), Reason::kLost);
}

}  // namespace
}  // namespace cairn::client::testing
