#include "tests/replicated_log/tail_scenarios.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <string>

namespace cairn::master {
namespace {

bool SuccessorHas(LogGroup& group, const std::string& key) {
  group[0].Kill();
  group[2].Kill();
  return group.AwaitLeader() != nullptr && group[1].Has(key);
}

// With a clock that has jumped, m1 tries to end the term, and its transaction is held up.
bool OutlastsLateSuccession(LogGroup& group, const std::function<void()>& meanwhile) {
  group.FormWithTails();
  group.Step(group[1]);
  group[1].clock.percent = 1000;
  group[1].link.fault = [](const KvTxn& txn) {
    return txn.puts.empty() ? KvFault::kNone : KvFault::kLateExecution;
  };
  EXPECT_TRUE(group[1].process->Step().ok());
  EXPECT_EQ(group[1].link.late.size(), 1U);
  group[1].link.fault = nullptr;
  meanwhile();
  EXPECT_TRUE(group[0].Offer("answered"));
  group[1].link.DeliverLate();
  return SuccessorHas(group, "answered");
}

// m1 comes back first, with a tail that `spoil` has changed.
bool YieldsToAnIntactTail(LogGroup& group, const std::function<void(ModelTail&)>& spoil) {
  EXPECT_TRUE(group[0].Offer("answered"));
  std::ranges::for_each(group.masters, &GroupMaster::Kill);
  spoil(group[1].tail);
  group.Start(group[1]);
  if (group.AwaitLeader() != nullptr) return group[1].Has("answered");
  EXPECT_TRUE(group[1].Says("start m0 or m2"));
  group.Start(group[2]);
  EXPECT_EQ(group.AwaitLeader(), &group[2]);
  group.Start(group[0]);
  return group.AwaitTails() && group[1].Has("answered");
}

}  // namespace

bool DeafWitnessLacksNothing(LogGroup& group) {
  group.FormWithTails();
  group[1].deaf = true;
  EXPECT_TRUE(group[0].Offer("answered"));
  return SuccessorHas(group, "answered");
}

bool BatchForEtcdBringsEarlierPieces(LogGroup& group) {
  group.FormWithTails();
  EXPECT_TRUE(group[0].Offer("answered") && group[0].Offer("large", std::string(300'000, 'x')));
  return SuccessorHas(group, "answered");
}

bool PieceOutlastsPowerCut(LogGroup& group) {
  group.FormWithTails();
  EXPECT_TRUE(group[0].Offer("answered"));
  std::ranges::for_each(group.masters, &GroupMaster::CutPower);
  group.Start(group[1]);
  return SuccessorHas(group, "answered");
}

bool FullTailLosesNothing(LogGroup& group) {
  group.FormWithTails();
  for (size_t i = 0; i < LogGroup::kTailBlocks + 4; ++i) EXPECT_TRUE(group[0].Offer(std::to_string(i)));
  return SuccessorHas(group, "0");
}

bool LateSuccessionLosesNothing(LogGroup& group) {
  return OutlastsLateSuccession(group, [] {});
}

bool SecondLookOpensNoWitness(LogGroup& group) {
  return OutlastsLateSuccession(group, [&] {
    group[1].unfit = true;
    group.Step(group[1]);
    group[1].unfit = false;
  });
}

bool RestartOpensNoWitness(LogGroup& group) {
  return OutlastsLateSuccession(group, [&] {
    group[1].Kill();
    group.Start(group[1]);
    group.Step(group[1]);
  });
}

bool NewTailEndsNoTerm(LogGroup& group) {
  group.FormWithTails();
  return YieldsToAnIntactTail(group, &ModelTail::Wipe);
}

// The piece of the first term begins where the log of the second ends.
bool DroppedPieceStaysDropped(LogGroup& group) {
  group.FormWithTails();
  MetaTxn txn(group[0].store->Latest());
  txn.Put(Family::kMeta, "rejected", "value");
  EXPECT_TRUE(group[0].process->log().BeginAppend(txn, [] {}) && group[0].process->Resign("m2").ok());
  EXPECT_TRUE(group.AwaitTails());
  return SuccessorHas(group, "first piece") && !group[1].Has("rejected");
}

bool RottenTailEndsNoTerm(LogGroup& group) {
  group.FormWithTails();
  return YieldsToAnIntactTail(group,
                              [](ModelTail& tail) { tail.written.at(tail.written.find("answered")) = 'A'; });
}

bool OldTailEndsNoTerm(LogGroup& group) {
  group.FormWithTails();
  const std::string old = group[1].tail.written;
  EXPECT_TRUE(group[0].Offer("earlier"));
  group.RunFor(300);
  return YieldsToAnIntactTail(group, [&](ModelTail& tail) { tail.written = old; });
}

bool TailOfAnEarlierListEndsNoTerm(LogGroup& group) {
  group.FormWithTails();
  const std::string old = group[1].tail.written;
  EXPECT_TRUE(group[0].Offer("earlier"));
  group[2].Kill();
  group.RunFor(10'000);
  EXPECT_FALSE(group[0].process->View().uses_tails);
  group.Start(group[2]);
  EXPECT_TRUE(group.AwaitTails() && group[0].Offer("first of this list"));
  return YieldsToAnIntactTail(group, [&](ModelTail& tail) { tail.written = old; });
}

bool TailOfAnEarlierTermEndsNoTerm(LogGroup& group) {
  group.FormWithTails();
  const std::string old = group[1].tail.written;
  EXPECT_TRUE(group[0].Offer("earlier"));
  EXPECT_TRUE(group[0].process->Resign("m2").ok() && group.AwaitTails());
  EXPECT_TRUE(group[2].process->Resign("m0").ok() && group.AwaitTails());
  EXPECT_TRUE(group[0].Offer("first of this term"));
  return YieldsToAnIntactTail(group, [&](ModelTail& tail) { tail.written = old; });
}

bool TailsTornAlikeLeaveALeader(LogGroup& group) {
  group.FormWithTails();
  EXPECT_TRUE(group[0].Offer("answered"));
  for (GroupMaster& master : group.masters) master.tail.wait = [] { return false; };
  MetaTxn txn(group[0].store->Latest());
  txn.Put(Family::kMeta, "torn", std::string(6000, 'x'));
  EXPECT_TRUE(group[0].process->log().BeginAppend(txn, [] {}));
  for (GroupMaster& master : group.masters) {
    master.Kill();
    master.tail.Tear([sector = 0]() mutable { return ++sector % 3 == 0; });
    master.tail.wait = nullptr;
  }
  group.Start(group[1]);
  if (!SuccessorHas(group, "answered")) return false;
  group.Start(group[0]);
  group.Start(group[2]);
  return group.AwaitTails() && !group[1].Has("torn");
}

bool CopyOfAnIdleGroupHasALeader(LogGroup& group) {
  group.FormWithTails();
  EXPECT_TRUE(group[0].Offer("answered"));
  group.RunFor(6'000);
  std::ranges::for_each(group.masters, &GroupMaster::Kill);
  group[1].tail.id += 1000;
  group.Start(group[1]);
  return SuccessorHas(group, "answered");
}

// etcd has executed the heartbeat with the note, but the leader has not looked at the reply.
bool PieceBesideTheIdleNoteIsKept(LogGroup& group) {
  group.options.idle_ns = group.options.beat_ns;
  group.FormWithTails();
  group.clock.Advance(group.options.idle_ns);
  EXPECT_TRUE(group[0].process->log().ConfirmLeadership().ok());
  return YieldsToAnIntactTail(group, &ModelTail::Wipe);
}

// It dies before it learns that etcd has the first of its two pieces.
bool FormerLeaderNeverGoesBack(LogGroup& group) {
  group.FormWithTails();
  EXPECT_TRUE(group[0].Offer("key", "old"));
  group.clock.Advance(group.options.beat_ns);
  EXPECT_TRUE(group[0].process->log().ConfirmLeadership().ok() && group[0].Offer("key", "new"));
  group[0].Kill();
  group.Start(group[0]);
  group.Step(group[0]);
  return group[0].store->Latest()->Get(Family::kMeta, "key") == "new";
}

}  // namespace cairn::master
