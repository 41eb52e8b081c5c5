// The procedure that changes a configuration: quorums, the base, activation.
#include <algorithm>

#include "tests/replication/recovery_helpers.h"

namespace cairn::replication::recovery_test {
namespace {

TEST(Reconfiguration, VanishedWriterTakesTheHighestStampOfAReadQuorum) {
  Reconfiguration r(Input());
  EXPECT_EQ(Take<FenceMember>(r).size(), 3u);
  Fenced(r, kA, At(S(5, 10), 100));
  EXPECT_EQ(r.phase(), Phase::kFencing);
  EXPECT_NE(r.WaitReason().find("1 of the 2 answers"), std::string::npos) << r.WaitReason();
  Fenced(r, kB, At(S(5, 12), 120));
  ASSERT_EQ(r.phase(), Phase::kInstalling);
  EXPECT_EQ(r.base(), S(5, 12));
  EXPECT_EQ(r.length(), 120u);
  // B holds the base, C was not heard: both may begin. A is behind and waits for a source.
  EXPECT_EQ(Take<BeginMember>(r),
            (std::vector<BeginMember>{{kB, Epoch{7}, S(5, 12)}, {kC, Epoch{7}, S(5, 12)}}));
  Begun(r, kB);
  EXPECT_EQ(Take<SyncMember>(r), (std::vector<SyncMember>{{kA, Epoch{7}, S(7, 12), 120, {kB}}}));
  EXPECT_EQ(r.phase(), Phase::kInstalling) << "one member is no write quorum";
  r.OnSyncReply(kA, Status::Ok(), At(S(7, 12)));
  const auto activate = Take<Activate>(r);
  ASSERT_EQ(activate.size(), 1u);
  EXPECT_EQ(activate[0].config, Config(7, {1, 2, 3}, 2, S(5, 12)));
  EXPECT_EQ(activate[0].stamp, S(7, 12));
  EXPECT_EQ(activate[0].length, 120u);
  EXPECT_TRUE(activate[0].sealed);
  EXPECT_EQ(activate[0].carriers, (std::vector<ServerId>{kA, kB}));
  r.OnActivated();
  EXPECT_FALSE(r.finished()) << "C is still asked";
  r.OnBeginReply(kC, Status(StatusCode::kStaleReplica, "at 5.3"), At(S(5, 3)));
  EXPECT_EQ(Take<SyncMember>(r)[0].sources, (std::vector<ServerId>{kA, kB}));
  r.OnSyncReply(kC, Status::Ok(), At(S(7, 12)));
  EXPECT_EQ(Take<AddCarrier>(r), (std::vector<AddCarrier>{{kC, S(7, 12)}}));
  EXPECT_TRUE(r.finished());
}

// A restored backup names A, B and C, from which the chunk was moved since.
TEST(Reconfiguration, WhoHasWhatCameAfterTheRecordDecidesWhenEnoughOfThemAnswer) {
  constexpr ServerId kE{5}, kF{6};
  struct Row {
    bool accept_loss, old_ones_up, both_up;
    Stamp base;  // zero: it waits
  };
  for (const Row& row : {Row{false, true, true, S(9, 14)}, Row{false, false, true, S(9, 14)}, Row{false, true, false, {}},
                         Row{false, false, false, {}}, Row{true, true, false, S(9, 12)}}) {
    ReconfigureInput input = Input(ReconfigurePurpose::kRepair);
    input.open = false;
    input.sealed = S(5, 10);
    input.epoch = Epoch{20};
    input.outside = {kD, kE};
    input.members = {kD, kE, kF};
    input.accept_loss = row.accept_loss;
    Reconfiguration r(input);
    EXPECT_EQ(Take<FenceMember>(r).size(), 5u);
    for (ServerId old : {kA, kB, kC}) {
      if (row.old_ones_up) {
        Fenced(r, old, {});
      } else {
        r.OnFenceReply(old, kDown, {});
      }
    }
    Fenced(r, kD, At(S(9, 12)));
    EXPECT_EQ(r.phase(), Phase::kFencing) << "the other one may have more";
    if (row.both_up) {
      Fenced(r, kE, At(S(9, 14)));
    } else {
      r.OnFenceReply(kE, kDown, {});
    }
    EXPECT_EQ(r.phase(), row.base == Stamp{} ? Phase::kFencing : Phase::kInstalling) << r.WaitReason();
    EXPECT_EQ(r.base(), row.base);
  }
}

TEST(Reconfiguration, AmnesicOnesOutsideDecideOnlyWhenEveryServerHasAnswered) {
  constexpr ServerId kE{5}, kF{6};
  struct Row {
    bool complete, third_up;
    Stamp base;  // zero: it waits
  };
  for (const Row& row : {Row{true, true, S(9, 14)}, Row{true, false, {}}, Row{false, true, {}}}) {
    ReconfigureInput input = Input();
    input.open = false;
    input.sealed = S(5, 10);
    input.epoch = Epoch{20};
    input.outside = input.members = {kD, kE, kF};
    input.outside_is_complete = row.complete;
    Reconfiguration r(input);
    const auto amnesic_at = [](Stamp stamp) {
      ReplicaInfo info = At(stamp);
      info.amnesic = true;
      return info;
    };
    for (ServerId old : {kA, kB, kC}) Fenced(r, old, {});
    for (ServerId later : {kD, kE}) Fenced(r, later, amnesic_at(S(9, 12)));
    r.OnFenceReply(kF, row.third_up ? Status::Ok() : kDown, amnesic_at(S(9, 14)));
    EXPECT_EQ(r.base(), row.base) << r.WaitReason();
    EXPECT_EQ(r.WaitReason().find("3 of the 2"), std::string::npos) << r.WaitReason();
    EXPECT_EQ(r.WaitReason().find("cs6 (unavailable") != std::string::npos, !row.third_up) << r.WaitReason();
  }
}

TEST(Reconfiguration, TheOldOnesDoNotDecideWhileSomebodyHasMore) {
  for (const Stamp later : {S(9, 12), S(9, 10)}) {
    ReconfigureInput input = Input(ReconfigurePurpose::kRepair);
    input.open = false;
    input.sealed = S(5, 10);
    input.epoch = Epoch{20};
    input.outside = {kD};
    Reconfiguration r(input);
    for (ServerId old : {kA, kB, kC}) Fenced(r, old, At(S(5, 10)));
    Fenced(r, kD, At(later));
    EXPECT_EQ(r.damaged(), later.seq > 10) << r.WaitReason();
    EXPECT_EQ(r.base(), later.seq > 10 ? Stamp{} : S(5, 10));
  }
}

TEST(Reconfiguration, WithoutAReadQuorumItWaitsAndGoesOnWhenAMemberIsBack) {
  Reconfiguration r(Input());
  (void)r.TakeActions();
  Fenced(r, kA, At(S(5, 10)));
  r.OnFenceReply(kB, kDown, {});
  r.OnFenceReply(kC, kDown, {});
  EXPECT_EQ(r.phase(), Phase::kFencing);
  EXPECT_FALSE(r.outstanding());
  EXPECT_NE(r.WaitReason().find("cs2 (unavailable: connection refused)"), std::string::npos)
      << r.WaitReason();
  r.OnMemberBack(kC);
  EXPECT_EQ(Take<FenceMember>(r), (std::vector<FenceMember>{{kC, Epoch{7}}}));
  r.Retry();
  EXPECT_EQ(Take<FenceMember>(r), (std::vector<FenceMember>{{kB, Epoch{7}}}));
  Fenced(r, kC, At(S(5, 10)));
  EXPECT_EQ(r.phase(), Phase::kInstalling);
}

TEST(Reconfiguration, ARetryDoesNotStartACopyAnewThatIsUnderWay) {
  Reconfiguration r(Input());
  (void)r.TakeActions();
  r.OnFenceReply(kC, kDown, {});
  Fenced(r, kA, At(S(5, 10)));
  Fenced(r, kB, At(S(5, 12)));
  ASSERT_EQ(r.phase(), Phase::kInstalling);
  (void)r.TakeActions();
  r.OnBeginReply(kC, Status(StatusCode::kUnknownChunk, "nothing here"), {});
  Begun(r, kB);
  ASSERT_EQ(Take<SyncMember>(r).size(), 2u) << "A and C";
  r.Retry();
  EXPECT_TRUE(r.TakeActions().empty()) << "C did not answer the fence, but its copy is on the way";
  r.OnSyncReply(kC, kDown, {});
  r.Retry();
  EXPECT_EQ(Take<BeginMember>(r), (std::vector<BeginMember>{{kC, Epoch{7}, S(5, 12)}}));
}

TEST(Reconfiguration, ReadQuorumFollowsTheOldConfiguration) {
  ReconfigureInput input = Input();
  input.old.write_quorum = 1;  // R = 3
  Reconfiguration all(input);
  Fenced(all, kA, At(S(5, 10)));
  Fenced(all, kB, At(S(5, 10)));
  EXPECT_EQ(all.phase(), Phase::kFencing);
  Fenced(all, kC, At(S(5, 11)));
  EXPECT_EQ(all.base(), S(5, 11));
  input.old.write_quorum = 3;  // R = 1
  Reconfiguration one(input);
  Fenced(one, kA, At(S(5, 10)));
  EXPECT_EQ(one.phase(), Phase::kInstalling);
}

TEST(Reconfiguration, TheSameMemberAnsweringTwiceIsOneAnswer) {
  Reconfiguration r(Input());
  Fenced(r, kA, At(S(5, 10)));
  Fenced(r, kA, At(S(5, 10)));
  Fenced(r, kD, At(S(5, 20)));  // no member of the old configuration
  EXPECT_EQ(r.phase(), Phase::kFencing);
}

TEST(Reconfiguration, AChunkThatNobodyBeganWasNeverWritten) {
  ReconfigureInput input = Input();
  input.old.base = {};
  Reconfiguration r(input);
  Fenced(r, kA, At({}));
  EXPECT_EQ(r.phase(), Phase::kFencing);
  Fenced(r, kC, At({}));
  EXPECT_EQ(r.phase(), Phase::kNeverWritten);
  EXPECT_TRUE(r.finished());
}

TEST(Reconfiguration, UnderALiveWriterAnEmptyChunkGetsItsNewMembers) {
  ReconfigureInput input = Input(ReconfigurePurpose::kLiveWriter);
  input.old.base = {};
  input.members = {kA, kB, kD};
  Reconfiguration r(input);
  (void)r.TakeActions();
  Fenced(r, kA, At({}));
  Fenced(r, kB, At({}));
  EXPECT_EQ(Take<BeginMember>(r).size(), 3u);
  Begun(r, kD);
  Begun(r, kA);
  const auto activate = Take<Activate>(r);
  ASSERT_EQ(activate.size(), 1u);
  EXPECT_FALSE(activate[0].sealed);
  EXPECT_EQ(activate[0].config.base, Stamp{});
}

// A has what an earlier writer left behind, of which the master knows nothing. Had it begun under epoch 7 and the attempt failed then, the next
// one would have found 7.3, and the writer taken that for its own mutation 3.
TEST(Reconfiguration, UnderALiveWriterNobodyBeginsOnWhatAnotherWriterLeft) {
  Reconfiguration r(Input(ReconfigurePurpose::kLiveWriter));
  (void)r.TakeActions();
  Fenced(r, kA, At(S(4, 3)));
  Fenced(r, kB, At(S(4, 2)));
  EXPECT_TRUE(r.TakeActions().empty());
  EXPECT_EQ(r.phase(), Phase::kFailed);
  EXPECT_EQ(r.failure().code(), StatusCode::kLeaseLost);
  Reconfiguration recovery(Input());
  Fenced(recovery, kA, At(S(4, 3)));
  Fenced(recovery, kB, At(S(4, 2)));
  EXPECT_EQ(recovery.base(), S(4, 3)) << "it may have been acknowledged";
}

TEST(Reconfiguration, AMemberWithAHigherPromiseEndsTheAttempt) {
  Reconfiguration fence(Input());
  ReplicaInfo info = At(S(5, 10));
  info.promised = Epoch{9};
  fence.OnFenceReply(kA, Status(StatusCode::kFenced, "promised 9"), info);
  EXPECT_EQ(fence.phase(), Phase::kFailed);
  EXPECT_EQ(fence.highest_promise(), Epoch{9});
  EXPECT_EQ(fence.failure().code(), StatusCode::kFenced);
  EXPECT_TRUE(fence.TakeActions().empty());

  Reconfiguration begin(Input());
  Fenced(begin, kA, At(S(5, 10)));
  Fenced(begin, kB, At(S(5, 10)));
  begin.OnBeginReply(kC, Status(StatusCode::kFenced, "promised 9"), info);
  EXPECT_EQ(begin.phase(), Phase::kFailed);
}

TEST(Reconfiguration, ActivatesOnceAndOnlyAtTheQuorumOfTheNewSet) {
  ReconfigureInput input = Input(ReconfigurePurpose::kMove);
  input.members = {kA, kB, kC, kD};
  input.write_quorum = 3;
  Reconfiguration r(input);
  (void)r.TakeActions();
  Fenced(r, kA, At(S(5, 10)));
  Fenced(r, kB, At(S(5, 10)));
  EXPECT_EQ(Take<BeginMember>(r).size(), 4u);
  Begun(r, kA);
  Begun(r, kB);
  EXPECT_TRUE(r.TakeActions().empty());
  Begun(r, kC);
  EXPECT_EQ(Take<Activate>(r).size(), 1u);
  Begun(r, kD);
  EXPECT_EQ(Take<AddCarrier>(r).size(), 1u);
}

TEST(Reconfiguration, AMoveMayAskForEveryCopyFirst) {
  ReconfigureInput input = Input(ReconfigurePurpose::kMove);
  input.min_carriers = 3;
  Reconfiguration r(input);
  Fenced(r, kA, At(S(5, 10)));
  Fenced(r, kB, At(S(5, 10)));
  (void)r.TakeActions();
  Begun(r, kA);
  Begun(r, kB);
  r.OnBeginReply(kC, kDown, {});
  EXPECT_EQ(r.phase(), Phase::kInstalling);
  EXPECT_NE(r.WaitReason().find("cs3 (unavailable"), std::string::npos) << r.WaitReason();
  r.OnMemberBack(kC);
  EXPECT_EQ(Take<BeginMember>(r).size(), 1u);
  Begun(r, kC);
  EXPECT_EQ(Take<Activate>(r).size(), 1u);
}

TEST(Reconfiguration, ALiveWriterWaitsForAReturningMemberOnlyAsLongAsIsSaid) {
  ReconfigureInput input = Input(ReconfigurePurpose::kLiveWriter);
  input.min_carriers = 3;
  Reconfiguration r(input);
  Fenced(r, kA, At(S(5, 10)));
  Fenced(r, kB, At(S(5, 10)));
  Fenced(r, kC, At(S(5, 4)));
  (void)r.TakeActions();
  Begun(r, kA);
  r.RequireQuorumOnly();
  EXPECT_EQ(r.phase(), Phase::kInstalling) << "below the write quorum nothing is activated";
  Begun(r, kB);
  const auto activate = Take<Activate>(r);
  ASSERT_EQ(activate.size(), 1u);
  EXPECT_EQ(activate[0].carriers, (std::vector<ServerId>{kA, kB}));
  EXPECT_EQ(activate[0].config.members, input.members) << "the one that is late stays a member";
  EXPECT_FALSE(activate[0].sealed);
}

// Found by the simulator (seed 3 of its first run): the base was only on the member that left, and nobody
// could begin.
TEST(Reconfiguration, TheBaseIsFetchedFromLeavingMembersWhenNoNewOneHasIt) {
  ReconfigureInput input = Input(ReconfigurePurpose::kMove);
  input.old.members = {kA};
  input.old.write_quorum = 1;
  input.members = {kC, kD};
  Reconfiguration r(input);
  (void)r.TakeActions();
  Fenced(r, kA, At(S(5, 10), 100));
  EXPECT_EQ(Take<BeginMember>(r).size(), 2u) << "they may have been copied to before the fence";
  r.OnBeginReply(kC, Status(StatusCode::kStaleReplica, "at 0.0"), At({}));
  EXPECT_EQ(Take<SyncMember>(r), (std::vector<SyncMember>{{kC, Epoch{7}, S(5, 10), 100, {kA}}}));
  r.OnSyncReply(kC, Status::Ok(), At(S(5, 10)));
  EXPECT_EQ(Take<BeginMember>(r), (std::vector<BeginMember>{{kC, Epoch{7}, S(5, 10)}}));
  Begun(r, kC);
  r.OnBeginReply(kD, Status(StatusCode::kStaleReplica, "at 0.0"), At({}));
  EXPECT_EQ(Take<SyncMember>(r), (std::vector<SyncMember>{{kD, Epoch{7}, S(7, 10), 100, {kC}}}));
  r.OnSyncReply(kD, Status::Ok(), At(S(7, 10)));
  EXPECT_EQ(Take<Activate>(r).size(), 1u);
}

// Seed 1008093 of the service, focus 12. Only B has the base, and its disk is replaced before or after its begin.
TEST(Reconfiguration, AnAttemptWhoseBaseNobodyHasAnyMoreEnds) {
  const Status gone(StatusCode::kUnknownChunk, "nothing of this chunk is here");
  for (const bool begun : {false, true}) {
    Reconfiguration r(Input());
    Fenced(r, kA, At(S(5, 10)));
    Fenced(r, kB, At(S(5, 12)));
    r.OnBeginReply(kC, Status(StatusCode::kStaleReplica, "at 5.10"), At(S(5, 10)));
    EXPECT_EQ(r.Holders(), std::vector{kB});
    if (begun) {
      Begun(r, kB);
      r.OnSyncReply(kC, kDown, {});
      ASSERT_EQ(r.phase(), Phase::kInstalling) << "that may pass";
      r.OnSyncReply(kA, gone, {});
    } else {
      r.OnBeginReply(kB, gone, {});
    }
    EXPECT_EQ(r.phase(), Phase::kFailed) << begun;
  }
}

TEST(Reconfiguration, AnswersThatDoNotShowTheTargetDoNotCount) {
  Reconfiguration r(Input());
  Fenced(r, kA, At(S(5, 10)));
  Fenced(r, kB, At(S(5, 10)));
  (void)r.TakeActions();
  r.OnBeginReply(kA, Status::Ok(), At(S(5, 10)));
  r.OnSyncReply(kB, Status::Ok(), At(S(7, 10)));  // no sync was asked of B
  EXPECT_TRUE(r.Carriers().empty());
}

TEST(Reconfiguration, BrokenRulesAreSeenToBreak) {
  ReconfigureInput input = Input();
  input.rules.broken = Rule::kFenceQuorum;
  Reconfiguration one(input);
  Fenced(one, kA, At(S(5, 10)));
  EXPECT_EQ(one.phase(), Phase::kInstalling);
  input.rules.broken = Rule::kHighestStamp;
  Reconfiguration lowest(input);
  Fenced(lowest, kA, At(S(5, 10)));
  Fenced(lowest, kB, At(S(5, 12)));
  EXPECT_EQ(lowest.base(), S(5, 10));
  input.rules.broken = Rule::kAmnesiaDoesNotVote;
  Reconfiguration amnesic(input);
  Fenced(amnesic, kA, AmnesicAt(S(5, 10)));
  Fenced(amnesic, kB, At(S(5, 8)));
  EXPECT_EQ(amnesic.phase(), Phase::kInstalling);
  input.rules.broken = Rule::kNeverBelowRecord;
  input.durable = S(5, 20);
  Reconfiguration below(input);
  Fenced(below, kA, At(S(5, 10)));
  Fenced(below, kB, At(S(5, 8)));
  EXPECT_EQ(below.phase(), Phase::kInstalling);
  input.rules.broken = Rule::kActivateAtQuorum;
  input.durable = {};
  Reconfiguration early(input);
  Fenced(early, kA, At(S(5, 10)));
  Fenced(early, kB, At(S(5, 10)));
  Begun(early, kA);
  EXPECT_EQ(early.phase(), Phase::kActivating);
}

}  // namespace
}  // namespace cairn::replication::recovery_test
