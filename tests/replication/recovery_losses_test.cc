// The procedure that changes a configuration, with members that forgot, are damaged or were declared lost.
#include <algorithm>

#include "tests/replication/recovery_helpers.h"

namespace cairn::replication::recovery_test {
namespace {

TEST(Reconfiguration, AmnesicAnswersDoNotVoteUntilEverybodyAnswered) {
  Reconfiguration r(Input());
  Fenced(r, kA, AmnesicAt(S(5, 10)));
  Fenced(r, kB, At(S(5, 8)));
  EXPECT_EQ(r.phase(), Phase::kFencing) << "A may have forgotten what only A and C confirmed";
  Fenced(r, kC, AmnesicAt(S(5, 9)));
  ASSERT_EQ(r.phase(), Phase::kInstalling);
  EXPECT_EQ(r.base(), S(5, 10)) << "an amnesic replica's bytes are as good as any";
}

TEST(Reconfiguration, MembersDeclaredLostAreNotWaitedForButTheReadQuorumIs) {
  ReconfigureInput input = Input();
  input.lost = {kC};
  Reconfiguration r(input);
  EXPECT_EQ(Take<FenceMember>(r).size(), 2u);
  Fenced(r, kA, AmnesicAt(S(5, 10)));
  EXPECT_EQ(r.phase(), Phase::kFencing);
  Fenced(r, kB, AmnesicAt(S(5, 8)));
  EXPECT_EQ(r.base(), S(5, 10));

  input.lost = {kB, kC};
  Reconfiguration too_few(input);
  Fenced(too_few, kA, At(S(5, 10)));
  EXPECT_EQ(too_few.phase(), Phase::kFencing) << "one answer is below R = 2";
  input.accept_loss = true;
  Reconfiguration accepted(input);
  Fenced(accepted, kA, At(S(5, 10)));
  EXPECT_EQ(accepted.phase(), Phase::kInstalling);
}

TEST(Reconfiguration, DeclaringAMemberLostLetsAWaitingOneGoOn) {
  Reconfiguration r(Input());
  Fenced(r, kA, AmnesicAt(S(5, 10)));
  Fenced(r, kB, At(S(5, 8)));
  EXPECT_EQ(r.phase(), Phase::kFencing);
  r.DeclareLost(kC);
  EXPECT_EQ(r.base(), S(5, 10));
}

TEST(Reconfiguration, AnAmnesicAnswerAtTheRecordedSealVotesWhileNobodyHasItOpen) {
  ReconfigureInput input = Input(ReconfigurePurpose::kRepair);
  input.sealed = S(5, 10);
  input.open = false;
  Reconfiguration closed(input);
  Fenced(closed, kA, AmnesicAt(S(5, 10)));
  Fenced(closed, kB, AmnesicAt(S(5, 10)));
  EXPECT_EQ(closed.phase(), Phase::kInstalling);
  input.open = true;
  input.sealed = S(4, 2);
  Reconfiguration open(input);
  Fenced(open, kA, AmnesicAt(S(4, 2)));
  Fenced(open, kB, AmnesicAt(S(4, 2)));
  EXPECT_EQ(open.phase(), Phase::kFencing) << "mutations after the seal may be what was forgotten";
}

// A lost power and was brought back to the seal 4.2. Later a writer began epoch 5 on it with B and C, and is gone; so is B.
TEST(Reconfiguration, WhoLostPowerBeforeTheLastEpochVotes) {
  struct Row {
    uint64_t floor;
    bool votes;
    const char* why;
  };
  const Row rows[] = {{5, true, "all that it forgot is older than epoch 5"},
                      {3, true, "and older still"},
                      {6, false, "it may have confirmed 5.11 with B before it lost power"},
                      {0, false, "an older chunkserver does not tell its floor"}};
  for (const Row& row : rows) {
    Reconfiguration r(Input());
    Fenced(r, kC, At(S(5, 10)));
    Fenced(r, kA, AmnesicAt(S(4, 2), row.floor));
    r.OnFenceReply(kB, kDown, {});
    EXPECT_EQ(r.phase(), row.votes ? Phase::kInstalling : Phase::kFencing) << row.why;
    if (!row.votes) Fenced(r, kB, At(S(5, 11)));
    EXPECT_EQ(r.base(), S(5, row.votes ? 10 : 11)) << row.why;
  }
}

TEST(Reconfiguration, AChunkThatNobodyBeganSinceThePowerWasLostWasNeverWritten) {
  ReconfigureInput input = Input();
  input.old.base = {};
  Reconfiguration r(input);
  Fenced(r, kA, AmnesicAt({}, 5));
  Fenced(r, kC, At({}));
  EXPECT_EQ(r.phase(), Phase::kNeverWritten);
}

// A and C lost power, one after the other, and forgot the seal 4.2 on which epoch 5 was to begin. W members that forgot excuse a lower base,
// but B still has it.
TEST(Reconfiguration, WhoeverMayHoldAForgottenSealIsWaitedFor) {
  for (const bool open : {true, false}) {
    ReconfigureInput input = Input();
    input.sealed = S(4, 2);
    input.open = open;
    Reconfiguration r(input);
    Fenced(r, kA, AmnesicAt(S(4, 1), 5));
    Fenced(r, kC, AmnesicAt(S(4, 0), 5));
    EXPECT_EQ(r.phase(), Phase::kFencing);
    EXPECT_NE(r.WaitReason().find("0 of the 2 answers"), std::string::npos) << r.WaitReason();
    Fenced(r, kB, At(S(4, 2)));
    EXPECT_EQ(r.base(), S(4, 2));
  }
}

// What A, B and C forgot proves nothing about the record: D's copy is damaged, but it is the one that was acknowledged.
TEST(Reconfiguration, ADamagedSealIsNotPassedOverForWhatForgetfulMembersHave) {
  ReconfigureInput input = Input();
  input.old = Config(5, {1, 2, 3, 4, 5}, 3, S(4, 2));
  input.sealed = S(4, 2);
  Reconfiguration r(input);
  for (ServerId server : {kA, kB, kC}) Fenced(r, server, AmnesicAt(S(4, 1), 5));
  ReplicaInfo damaged = At(S(4, 2));
  damaged.corrupt = true;
  Fenced(r, kD, damaged);
  EXPECT_EQ(r.phase(), Phase::kFencing) << "the last member may bring an intact copy";
  r.OnFenceReply(ServerId{5}, kDown, {});
  ASSERT_EQ(r.phase(), Phase::kInstalling);
  EXPECT_EQ(r.base(), S(4, 2));
}

TEST(Reconfiguration, NeverBelowTheDurableStampOnRecord) {
  ReconfigureInput input = Input();
  input.durable = S(5, 10);
  Reconfiguration r(input);
  Fenced(r, kA, AmnesicAt(S(5, 8)));
  Fenced(r, kB, AmnesicAt(S(5, 9)));
  Fenced(r, kC, AmnesicAt(S(5, 9)));
  EXPECT_EQ(r.phase(), Phase::kFencing);
  EXPECT_TRUE(r.damaged());
  EXPECT_NE(r.WaitReason().find("fsynced 5.10"), std::string::npos) << r.WaitReason();
  input.accept_loss = true;
  Reconfiguration accepted(input);
  for (ServerId server : {kA, kB, kC}) Fenced(accepted, server, AmnesicAt(S(5, 9)));
  EXPECT_EQ(accepted.base(), S(5, 9));
}

TEST(Reconfiguration, BelowTheSealOnlyWhenAWriteQuorumForgotOrIsLost) {
  struct Row {
    bool a_amnesic, b_amnesic, c_lost;
    bool allowed;
  };
  const Row rows[] = {{false, false, false, false}, {true, false, false, false}, {true, true, false, true},
                      {false, false, true, false},  {true, false, true, true},   {true, true, true, true}};
  for (const Row& row : rows) {
    ReconfigureInput input = Input();
    input.sealed = S(5, 10);
    input.open = false;
    if (row.c_lost) input.lost = {kC};
    Reconfiguration r(input);
    Fenced(r, kA, row.a_amnesic ? AmnesicAt(S(5, 8)) : At(S(5, 8)));
    Fenced(r, kB, row.b_amnesic ? AmnesicAt(S(5, 9)) : At(S(5, 9)));
    if (!row.c_lost) Fenced(r, kC, At(S(5, 7)));
    EXPECT_EQ(r.phase() == Phase::kInstalling, row.allowed)
        << row.a_amnesic << row.b_amnesic << row.c_lost << " " << r.WaitReason();
    EXPECT_EQ(r.damaged(), !row.allowed);
  }
}

TEST(Reconfiguration, ADamagedChunkGoesOnWhenAnotherMemberAnswers) {
  ReconfigureInput input = Input();
  input.sealed = S(5, 10);
  input.open = false;
  Reconfiguration r(input);
  Fenced(r, kA, At(S(5, 8)));
  Fenced(r, kB, At(S(5, 8)));
  EXPECT_TRUE(r.damaged());
  Fenced(r, kC, At(S(5, 10)));
  EXPECT_FALSE(r.damaged());
  EXPECT_EQ(r.base(), S(5, 10));
}

// Found by the simulator (seed 450): recorded as sealed, forgotten by W members that lost power.
TEST(Reconfiguration, AChunkThatWasSealedAndForgottenBecomesEmptyAndIsNotCalledNeverWritten) {
  ReconfigureInput input = Input(ReconfigurePurpose::kRepair);
  input.old.base = {};
  input.sealed = S(5, 10);
  input.open = false;
  Reconfiguration r(input);
  (void)r.TakeActions();
  Fenced(r, kA, AmnesicAt({}));
  Fenced(r, kB, AmnesicAt({}));
  Fenced(r, kC, At({}));
  EXPECT_EQ(Take<BeginMember>(r).size(), 3u);
  Begun(r, kA);
  Begun(r, kB);
  EXPECT_EQ(Take<Activate>(r)[0].stamp, S(7, 0));
}

TEST(Reconfiguration, DamagedReplicasAreSourcesOnlyWithoutAnIntactOne) {
  ReplicaInfo corrupt = At(S(5, 10));
  corrupt.corrupt = true;
  Reconfiguration r(Input());
  (void)r.TakeActions();
  Fenced(r, kA, corrupt);
  Fenced(r, kB, At(S(5, 10)));
  EXPECT_EQ(Take<BeginMember>(r).size(), 2u);  // B and C
  Begun(r, kB);
  EXPECT_EQ(Take<SyncMember>(r), (std::vector<SyncMember>{{kA, Epoch{7}, S(7, 10), 0, {kB}}}));

  Reconfiguration only(Input());
  (void)only.TakeActions();
  Fenced(only, kA, corrupt);
  Fenced(only, kB, At(S(5, 4)));
  EXPECT_EQ(only.phase(), Phase::kFencing) << "C is still asked, and may have an intact copy";
  only.OnFenceReply(kC, kDown, {});
  EXPECT_EQ(Take<BeginMember>(only).size(), 2u) << "A is the only one that has the base";
}

// A member with a damaged block that alone holds what nobody acknowledged must not be waited for.
TEST(Reconfiguration, WhatOnlyADamagedMemberHoldsIsPassedOverWhenItCannotHaveBeenAcknowledged) {
  ReplicaInfo corrupt = At(S(5, 10));
  corrupt.corrupt = true;
  Reconfiguration r(Input());
  (void)r.TakeActions();
  Fenced(r, kA, corrupt);
  Fenced(r, kB, At(S(5, 4), 40));
  Fenced(r, kC, At(S(5, 3), 30));
  ASSERT_EQ(r.phase(), Phase::kInstalling);
  EXPECT_EQ(r.base(), S(5, 4));
  EXPECT_EQ(r.length(), 40u);
  EXPECT_EQ(Take<BeginMember>(r), (std::vector<BeginMember>{{kB, Epoch{7}, S(5, 4)}}));
  Begun(r, kB);
  EXPECT_EQ(Take<SyncMember>(r).size(), 2u) << "A and C";
  r.OnSyncReply(kC, Status::Ok(), At(S(7, 4)));
  EXPECT_EQ(Take<Activate>(r).size(), 1u);
}

TEST(Reconfiguration, WhatOnlyADamagedMemberHoldsStaysTheBaseWhenItMayHaveBeenAcknowledged) {
  ReplicaInfo corrupt = At(S(5, 10));
  corrupt.corrupt = true;
  {
    Reconfiguration r(Input());
    (void)r.TakeActions();
    Fenced(r, kA, corrupt);
    Fenced(r, kB, At(S(5, 4)));
    Fenced(r, kC, AmnesicAt(S(5, 4)));  // may have confirmed 5.10 and forgotten it
    EXPECT_EQ(r.base(), S(5, 10));
  }
  {
    Reconfiguration r(Input());
    (void)r.TakeActions();
    Fenced(r, kA, corrupt);
    corrupt.corrupt = true;
    Fenced(r, kB, corrupt);
    Fenced(r, kC, At(S(5, 4)));
    EXPECT_EQ(r.base(), S(5, 10)) << "two of three have it: it may be acknowledged";
  }
}

TEST(Reconfiguration, AMemberThatComesBackGetsItsVoteOnADamagedBase) {
  ReplicaInfo corrupt = At(S(5, 10));
  corrupt.corrupt = true;
  Reconfiguration r(Input());
  (void)r.TakeActions();
  Fenced(r, kA, corrupt);
  Fenced(r, kB, At(S(5, 4)));
  r.OnFenceReply(kC, kDown, {});
  ASSERT_EQ(r.phase(), Phase::kInstalling);
  Begun(r, kA);
  (void)r.TakeActions();
  r.OnSyncReply(kB, Status(StatusCode::kCorrupt, "the source is damaged"), At(S(5, 4)));
  r.OnBeginReply(kC, kDown, {});
  r.OnMemberBack(kC);
  EXPECT_EQ(Take<FenceMember>(r), (std::vector<FenceMember>{{kC, Epoch{7}}}));
  Fenced(r, kC, At(S(5, 4)));
  EXPECT_EQ(r.phase(), Phase::kFailed) << "a lower base needs another epoch: A has begun under this one";

  ReconfigureInput input = Input();
  input.epoch = Epoch{8};
  Reconfiguration again(input);
  (void)again.TakeActions();
  corrupt.accepted = S(7, 10);
  Fenced(again, kA, corrupt);
  Fenced(again, kB, At(S(5, 4)));
  Fenced(again, kC, At(S(5, 4)));
  EXPECT_EQ(again.base(), S(5, 4));

  // Back with an intact copy it is the source.
  Reconfiguration intact(Input());
  (void)intact.TakeActions();
  corrupt.accepted = S(5, 10);
  Fenced(intact, kA, corrupt);
  Fenced(intact, kB, At(S(5, 4)));
  intact.OnFenceReply(kC, kDown, {});
  (void)intact.TakeActions();
  intact.OnMemberBack(kC);
  Fenced(intact, kC, At(S(5, 10)));
  EXPECT_EQ(intact.phase(), Phase::kInstalling);
  EXPECT_EQ(intact.base(), S(5, 10));
}

// The seal (5, 10) was shown when kB and kC had said that they have no more; what kA has above it was acknowledged to nobody.
TEST(Reconfiguration, WhatWasDecidedAgainstIsTakenOnlyInPlaceOfALoss) {
  ReconfigureInput input = Input(ReconfigurePurpose::kRepair);
  input.sealed = S(5, 10);
  input.decided_below = Epoch{7};
  Reconfiguration r(input);
  Fenced(r, kA, At(S(6, 12)));
  Fenced(r, kB, At(S(5, 10)));
  EXPECT_EQ(r.base(), S(5, 10));

  Reconfiguration behind(input);  // only kA and kC carry the seal
  Fenced(behind, kA, At(S(6, 12)));
  Fenced(behind, kB, At(S(5, 8)));
  EXPECT_EQ(behind.phase(), Phase::kFencing) << "kC has exactly that, and was asked";
  Reconfiguration came = behind;
  Fenced(came, kC, At(S(5, 10)));
  EXPECT_EQ(came.base(), S(5, 10));

  behind.OnFenceReply(kC, kDown, {});
  EXPECT_EQ(behind.base(), S(6, 12)) << "the file would wait for one server that is down";
}

// kC, which had the seal (5, 12), was declared lost; what the others had was to do, and the master crashed when kA had begun on that. Then kC
// came back. (Seed 1063732 of the simulator.)
TEST(Reconfiguration, WhatALossLeftBehindDoesNotWinOverAMemberThatComesBack) {
  ReconfigureInput input = Input(ReconfigurePurpose::kRepair);
  input.sealed = S(5, 12);
  Reconfiguration r(input);
  Fenced(r, kA, At(S(6, 10)));
  Fenced(r, kC, At(S(5, 12)));
  EXPECT_EQ(r.base(), S(5, 12));

  Reconfiguration still_lost(input);
  Fenced(still_lost, kA, At(S(6, 10)));
  Fenced(still_lost, kB, At(S(6, 10)));
  still_lost.OnFenceReply(kC, kDown, {});
  EXPECT_EQ(still_lost.base(), S(6, 10)) << "that was decided";

  Reconfiguration ordinary(input);  // cut short without a loss
  Fenced(ordinary, kA, At(S(6, 12)));
  Fenced(ordinary, kB, At(S(5, 12)));
  EXPECT_EQ(ordinary.base(), S(6, 12));
}

TEST(Reconfiguration, AcceptingALossHearsEverybodyWhoIsUp) {
  ReconfigureInput input = Input(ReconfigurePurpose::kRepair);
  input.open = false;
  input.sealed = S(5, 10);
  input.accept_loss = true;
  Reconfiguration r(input);
  Fenced(r, kA, At({}));
  Fenced(r, kB, At({}));
  Fenced(r, kC, At(S(5, 9)));
  EXPECT_EQ(r.base(), S(5, 9));
}

TEST(Reconfiguration, OfCopiesThatAllMissRecordsAnOperatorGetsOne) {
  for (const bool accept_loss : {false, true}) {
    ReconfigureInput input = Input();
    input.accept_loss = accept_loss;
    Reconfiguration r(input);
    Take<FenceMember>(r);
    ReplicaInfo info = At(S(5, 10));
    info.corrupt = info.missed = true;
    for (ServerId server : {kA, kB, kC}) Fenced(r, server, info);
    const auto begins = Take<BeginMember>(r);
    if (!accept_loss) {
      for (const BeginMember& begin : begins) EXPECT_FALSE(begin.as_it_is);
      continue;
    }
    EXPECT_EQ(begins, (std::vector<BeginMember>{{kA, Epoch{7}, S(5, 10), true}}));
    Begun(r, kA);
    EXPECT_EQ(Take<SyncMember>(r).size(), 2u);
  }
}

}  // namespace
}  // namespace cairn::replication::recovery_test
