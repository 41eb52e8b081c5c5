#include "tests/sim/service/master_drills.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim::service {

void MasterDrills::Run(std::string_view name, uint64_t seed) {
  struct Drill {
    std::string_view name;
    void (MasterDrills::*run)();
  };
  static constexpr Drill kDrills[] = {
      {"crashed leader", &MasterDrills::CrashLeader}, {"restored etcd", &MasterDrills::RestoreEtcd},
      {"dead standby", &MasterDrills::LoseStandby},   {"wiped standby", &MasterDrills::WipeStandby},
      {"lost replies", &MasterDrills::LoseReplies},   {"no quorum", &MasterDrills::LoseQuorum},
      {"frozen leader", &MasterDrills::FreezeLeader}, {"handover", &MasterDrills::HandOver},
      {"spoilt tail", &MasterDrills::SpoilTail},      {"tail of an earlier list", &MasterDrills::RelistTail},
      {"torn tails", &MasterDrills::TearTails},       {"idle log", &MasterDrills::EndIdleness},
      {"empty etcd", &MasterDrills::MeetEmptyEtcd},
  };
  const Drill* drill =
      name.empty() ? &kDrills[seed % std::size(kDrills)] : std::ranges::find(kDrills, name, &Drill::name);
  if (drill == std::end(kDrills)) return;  // so a canary that names no drill escapes, which fails its test
  run_(world_.Between(1'000, 2'000));
  const std::string title = fmt::format("drill: {}", drill->name);
  world_.CountFault(title.c_str());
  world_.Trace(title);
  (this->*drill->run)();
  AwaitEqualStores();
}

void MasterDrills::Require(bool condition, const std::string& otherwise) {
  if (!condition) world_.Fail("liveness: " + otherwise);
}

void MasterDrills::AwaitEqualStores() {
  for (const int64_t deadline = world_.now() + 40'000; world_.failure().empty(); run_(10)) {
    const std::string why = group_.WhyNotInStep();
    if (why.empty()) return group_.CheckStoresAreEqual();
    Require(world_.now() < deadline, why);
  }
}

void MasterDrills::AwaitNewLeader(int64_t within_ms) {
  const uint64_t old_epoch = group_.epoch();
  for (const int64_t deadline = world_.now() + within_ms; world_.failure().empty(); run_(10)) {
    master::TestMaster* core = group_.core();
    if (group_.epoch() > old_epoch && core != nullptr && core->parts().gate.open() &&
        !core->sessions().InGrace(core->now())) {
      return Require(core->sessions().courtesy_count() == 0 && !world_.marks().contains("a session was lost"),
                     "a session expired in a change of leader");
    }
    Require(world_.now() < deadline, fmt::format("no new leader serves after {} ms", within_ms));
  }
}

void MasterDrills::RunWithWrites(int64_t duration_ms) {
  for (int64_t passed_ms = 0; passed_ms < duration_ms; passed_ms += 500) {
    group_.WriteLargeBatch();
    run_(500);
  }
}

void MasterDrills::CrashLeader() {
  ReplicatedMaster& leader = group_.leader();
  group_.WriteLargeBatch();
  // If batches are split, it leaves more parts behind than its successor's first batch overwrites.
  for (int ms = 0; ms < 100 && group_.etcd().OpenParts() < 6; ++ms) run_(1);
  leader.LosePower();
  AwaitNewLeader(5'000);
  leader.Boot();
  for (int ms = 0; ms < 500; ms += 50) {
    run_(50);
    Require(leader.role() != master::MasterRole::kRefused,
            "the old leader cannot follow: " + leader.Reason());
  }
}

void MasterDrills::FreezeLeader() {
  // Between etcd's commit and its reply, so that it thaws with a successful append and output to release.
  const auto awaits_reply = [this] {
    return group_.leader().Position().sequence() < group_.etcd().Head().end().sequence();
  };
  for (int ms = 0; ms < 1'000 && !awaits_reply(); ++ms) run_(1);
  world_.Pause(group_.node(), 6'000);
  AwaitNewLeader(5'000);
}

void MasterDrills::HandOver() {
  const NodeId old_leader = group_.node();
  for (int visitors = 0; visitors < 8; ++visitors) {
    visit_();
    run_(world_.Between(1, 10));
  }
  group_.leader().HandOver();
  AwaitNewLeader(1'000);
  Require(group_.node() != old_leader, "the leader handed over to itself");
}

// All masters lose power just after a change, and the one with the worst tail returns first.
void MasterDrills::SpoilTail() {
  ReplicatedMaster& first = group_.AnyStandby();
  run_(2'000);
  const std::string earlier = first.tail().synced;
  run_(500);
  const uint64_t fault = world_.Random(5);
  if (fault == 0) world_.Cut(group_.node(), first.node(), 2'000);
  for (int ms = 0; ms < 1'000 && (ms < 100 || group_.leader().Position().ahead_bytes() == 0); ++ms) run_(1);
  std::ranges::for_each(group_.members(), &ReplicatedMaster::LosePower);
  master::ModelTail& tail = first.tail();
  if (fault == 1) tail.Wipe();
  if (fault == 2) tail.written = earlier;
  if (fault == 3 && !tail.written.empty()) ++tail.written[tail.last_offset];
  tail.synced = tail.written;
  first.Boot();
  run_(7'000);
  std::ranges::for_each(group_.members(), &ReplicatedMaster::Boot);
}

// As above, right after the tails have come into use again.
void MasterDrills::RelistTail() {
  ReplicatedMaster& first = group_.AnyStandby();
  run_(2'000);
  first.Crash();
  const std::string earlier = first.tail().synced;
  for (int ms = 0; ms < 10'000 && !group_.etcd().Head().witnesses().empty(); ms += 10) run_(10);
  first.Boot();
  run_(100);
  for (int ms = 0; ms < 10'000 && group_.leader().Position().ahead_bytes() == 0; ++ms) run_(1);
  std::ranges::for_each(group_.members(), &ReplicatedMaster::LosePower);
  first.tail().written = first.tail().synced = earlier;
  first.Boot();
  run_(7'000);
  std::ranges::for_each(group_.members(), &ReplicatedMaster::Boot);
}

// All masters lose power while they write a piece, and the leader stays off.
void MasterDrills::TearTails() {
  run_(2'000);
  ReplicatedMaster& leader = group_.leader();
  const auto writes = [](const auto& each) { return each->tail().written != each->tail().synced; };
  for (int ms = 0; ms < 1'000 && !std::ranges::all_of(group_.members(), writes); ++ms) run_(1);
  const uint64_t epoch = group_.etcd().Head().epoch();
  std::ranges::for_each(group_.members(), &ReplicatedMaster::LosePower);
  for (const auto& each : group_.members()) {
    if (each.get() != &leader) each->Boot();
  }
  run_(10'000);
  Require(group_.etcd().Head().epoch() > epoch, "torn tails leave no leader");
  leader.Boot();
}

// Work resumes while the leader notes that it is idle. Then all lose power, and one returns without its tail.
void MasterDrills::EndIdleness() {
  ReplicatedMaster& first = group_.AnyStandby();
  run_(2'000);
  quiet_(true);
  for (int ms = 0; ms < 20'000 && group_.etcd().Head().confirmed() != 0; ++ms) run_(1);
  Require(group_.etcd().Head().confirmed() == 0, "the successor of an idle leader needs a tail");
  world_.Cut(group_.node(), kEtcd, 100);
  group_.WriteBatchOf(1);  // a large one would not go to the tails
  quiet_(false);
  run_(50);
  std::ranges::for_each(group_.members(), &ReplicatedMaster::LosePower);
  first.tail().Wipe();
  first.Boot();
  run_(7'000);
  std::ranges::for_each(group_.members(), &ReplicatedMaster::Boot);
}

void MasterDrills::LoseReplies() {
  const uint64_t epoch = group_.epoch();
  world_.Cut(kEtcd, group_.node(), 300);
  RunWithWrites(3'000);
  Require(group_.epoch() == epoch && group_.up(), "one lost reply of etcd ended the term");
}

void MasterDrills::LoseQuorum() {
  constexpr int64_t kOutageMs = 10'000;  // longer than any session's term
  group_.etcd().LoseQuorum(world_.now() + kOutageMs);
  run_(kOutageMs - 1);
  Require(!group_.up(), "a master still leads without etcd");
  AwaitNewLeader(10'000);
}

void MasterDrills::LoseStandby() {
  ReplicatedMaster& standby = group_.AnyStandby();
  standby.Crash();
  RunWithWrites(group_.replication().keep_for_absent_ns / kNanosPerMilli + 2'000);
  Require(group_.etcd().Trimmed() > standby.Position().sequence(),
          "a dead standby stops the trimming of the log");
  const int64_t revision = group_.etcd().model().revision();
  run_(group_.replication().compact_ns / kNanosPerMilli + 1'500);
  master::ModelKv compacted = group_.etcd().model();
  Require(compacted.Compact(revision, 0).ok() && compacted.used_bytes() == group_.etcd().model().used_bytes(),
          "etcd's history is not compacted");
  standby.Boot();
}

void MasterDrills::WipeStandby() {
  ReplicatedMaster& standby = group_.AnyStandby();
  const uint64_t seeds = standby.seeds_installed();
  standby.Wipe();
  standby.Boot();
  RunWithWrites(7'000);
  AwaitEqualStores();
  Require(standby.seeds_installed() == seeds + 1, "a seed was out of date when it arrived");
}

// One master is down from before the snapshot, so only the others can tell it that batches are missing. The
// log checker fails the run if anybody leads on the restored log.
void MasterDrills::RestoreEtcd() {
  ReplicatedMaster& unaware = group_.AnyStandby();
  unaware.Crash();
  const master::ModelKv snapshot = group_.etcd().model();
  RunWithWrites(1'000);
  group_.RestoreEtcd(snapshot);
  unaware.Boot();
  run_(5'000);
  for (const auto& member : group_.members()) {
    Require(member->role() == master::MasterRole::kRefused,
            NodeName(member->node()) + " does not report the restored etcd: " + member->Reason());
  }
  group_.UndoRestore();
}

// Nothing in etcd or in its store tells the master that its cluster exists.
void MasterDrills::MeetEmptyEtcd() {
  AwaitEqualStores();
  ReplicatedMaster& early = group_.AnyStandby();
  std::ranges::for_each(group_.members(), &ReplicatedMaster::Crash);
  run_(1'000);  // their last requests arrive
  early.Wipe();
  group_.RestoreEtcd({});
  early.Boot();
  run_(3'000);
  if (group_.etcd().Head().end().log_id() != 0)
    world_.Fail(NodeName(early.node()) + " founded a second cluster");
  group_.UndoRestore();
  std::ranges::for_each(group_.members(), &ReplicatedMaster::Boot);
}

}  // namespace cairn::sim::service
