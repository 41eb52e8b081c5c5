// What was written under leases that the master forgot with its power: nobody reads or writes on an older seal before the members were asked.
#include "master/chunks/forgotten_writes.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "master/chunks/reconfigure_op.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "tests/master/log_tail_fixture.h"

namespace cairn::master {
namespace {

// a's seal comes back, but not what b wrote after it, for b is gone: the replicas have it, and said so while the chunk was open.
class BehindSealTest : public LogTailTest {
 protected:
  void LoseWhatFollowedASeal() {
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
    const proto::Reply created = a_->Create(kRoot, "f");
    inode_ = created.entry().attr().inode();
    const proto::ChunkLayout layout = created.entry().layout(0);
    chunk_ = ChunkId(layout.chunk());
    h_.Write(layout, 3, 3000);
    h_.KeepDisk();
    proto::Request seal;
    *seal.mutable_write_back()->add_commits() =
        h_.SealCommit(inode_, created.leases(0).number(), layout, 3, 3000, proto::LEASE_NONE);
    ASSERT_EQ(CodeOf(a_->Call(seal)), StatusCode::kOk);
    const proto::Reply opened = b_->Wait(b_->SendLease(inode_, proto::LEASE_WRITE, 0, 1));
    ASSERT_EQ(CodeOf(opened), StatusCode::kOk);
    h_.Write(opened.layout().chunks(0), 2, 4000);
    h_.LosePower();
  }

  std::shared_ptr<FakeClient> ComesBack() {
    auto a = Back(*a_);
    for (int i = 0; i < 400 && !a->hello; ++i) h_.Advance(50);
    EXPECT_TRUE(a->hello);
    a->session = a->hello->session();
    return a;
  }

  void ExpectTheNextWriterBehindAll(FakeClient& a, uint64_t wants) {
    const proto::Reply lease = a.Wait(wants);
    ASSERT_EQ(lease.leases_size(), 1) << lease.status().message();
    const proto::Reply next = a.Wait(a.SendAnnounce(inode_, lease.leases(0).number()));
    ASSERT_EQ(next.layout().chunks_size(), 1) << next.status().message();
    EXPECT_EQ(next.layout().chunks(0).base().seq(), 5u) << "whoever writes on the older seal has mutations of b taken for repeats of his";
    const auto record = ChunkRecordOf(h_.core().txn(), chunk_);
    ASSERT_TRUE(record);
    EXPECT_EQ(FromProto(record->sealed()).seq, h_.replicas(1).Find(chunk_)->state.accepted.seq);
    EXPECT_EQ(record->sealed().seq(), 5u);
  }

  uint64_t inode_ = 0;
  ChunkId chunk_;
};

TEST_F(BehindSealTest, WhatReplicasHaveIsFound) {
  LoseWhatFollowedASeal();
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  h_.Advance(1'000);
  auto a = ComesBack();
  const uint64_t wants = a->SendLease(inode_, proto::LEASE_WRITE, 0, 1);
  h_.Advance(2'000);
  ExpectTheNextWriterBehindAll(*a, wants);
}

TEST_F(BehindSealTest, TheNextWriterDoesNotWaitForScansOfAllReplicas) {
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  const auto [inode, layout] = h_.SealedFile(*a_, "f");
  inode_ = inode;
  chunk_ = ChunkId(layout.chunk());
  h_.KeepDisk();
  const proto::Reply opened = b_->Wait(b_->SendLease(inode_, proto::LEASE_WRITE, 0, 1));
  ASSERT_EQ(opened.layout().chunks_size(), 1);
  h_.Write(opened.layout().chunks(0), 2, 4000);
  h_.LosePower();
  h_.servers_scan_forever = true;
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  h_.Advance(15'000);

  const auto next = h_.NewClient();
  next->Hello();
  const uint64_t wants = next->SendLease(inode_, proto::LEASE_WRITE, 0, 1);
  h_.Advance(2'000);
  ExpectTheNextWriterBehindAll(*next, wants);
}

TEST_F(BehindSealTest, AnEarlyAnswerCountsOnlyFromADiskThatForgotNothing) {
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  const ChunkId sure(h_.SealedFile(*a_, "sure").second.chunk());
  const ChunkId unsure(h_.SealedFile(*a_, "unsure").second.chunk());
  h_.KeepDisk();
  h_.LosePower();
  h_.Advance(15'000);
  h_.servers_scan_forever = true;
  h_.replicas(2).all().at(unsure).state.promised = h_.core().ids().NextEpoch();  // its disk's new floor
  for (uint32_t i = 1; i <= 2; ++i) h_.StartServer(i);
  for (int step = 0; step < 2; ++step) {  // the question, then the decision
    EXPECT_TRUE(h_.core().forgotten().About(sure));
    EXPECT_TRUE(h_.core().forgotten().About(unsure));
    h_.Advance(200);
  }
  EXPECT_FALSE(h_.core().forgotten().About(sure));
  EXPECT_TRUE(h_.core().forgotten().About(unsure));
}

// Found by the simulator: the client was back before the servers were, of which none was asked then.
TEST_F(BehindSealTest, TheNextWriterWaitsForServersThatAreNotBackYet) {
  LoseWhatFollowedASeal();
  auto a = ComesBack();
  const uint64_t wants = a->SendLease(inode_, proto::LEASE_WRITE, 0, 1);
  h_.StartServer(1);
  h_.Advance(1'000);
  EXPECT_FALSE(a->HasReply(wants)) << "one of three need not know of what two confirmed";
  for (uint32_t i = 2; i <= 3; ++i) h_.StartServer(i);
  h_.Advance(2'000);
  ExpectTheNextWriterBehindAll(*a, wants);
}

// The members on record have nothing any more, and those that took their places are not on record.
class RestoredTest : public LogTailTest {
 protected:
  void SetUp() override {
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
    LogTailTest::SetUp();
    const auto [inode, layout] = h_.SealedFile(*a_, "f", 3000);
    inode_ = inode;
    chunk_ = ChunkId(layout.chunk());
    proto::LogCommand ahead;  // as RestoreBackup does
    ahead.mutable_reserve_ids()->set_epochs_below(1ull << 40);
    h_.core().Apply(ahead);
    h_.Settle();
    h_.KeepDisk();
    old_copy_ = *h_.replicas(1).Find(chunk_);

    for (uint32_t i = 4; i <= 6; ++i) h_.StartServer(i);
    ReconfigureRequest move;
    move.chunk = chunk_;
    move.purpose = replication::ReconfigurePurpose::kMove;
    move.min_carriers = 3;
    for (uint32_t i = 4; i <= 6; ++i) move.members.emplace_back(h_.server(i).id);
    h_.core().parts().reconfigurations.Start(std::move(move), nullptr);
    h_.Advance(10'000);
    leftover_ = *h_.replicas(4).Find(chunk_);
    const proto::Reply opened = b_->Wait(b_->SendLease(inode_, proto::LEASE_WRITE, 0, 1));
    ASSERT_EQ(opened.layout().chunks_size(), 1);
    h_.Write(opened.layout().chunks(0), 2, 4000);
    proto::Request seal;
    *seal.mutable_write_back()->add_commits() =
        h_.SealCommit(inode_, opened.leases(0).number(), opened.layout().chunks(0), 2, 4000, proto::LEASE_NONE);
    ASSERT_EQ(CodeOf(b_->Call(seal)), StatusCode::kOk);
    for (uint32_t i = 1; i <= 3; ++i) ASSERT_EQ(h_.replicas(i).Find(chunk_), nullptr);
    h_.LosePower();
  }
  void AcceptTheLoss() {
    proto::AcceptLossRequest request;
    request.set_chunk(chunk_.value());
    request.set_reason("the others burnt");
    request.set_operator_("test");
    std::optional<proto::AcceptLossResponse> answer;
    h_.core().parts().chunk_admin.AcceptLoss(request, [&](proto::AcceptLossResponse response) { answer = std::move(response); });
    h_.Advance(5'000);
    ASSERT_TRUE(answer);
    EXPECT_EQ(answer->status().code(), 0u) << answer->status().message();
  }
  void ExpectTheNewestCopy() {
    const auto record = ChunkRecordOf(h_.core().txn(), chunk_);
    ASSERT_TRUE(record);
    EXPECT_EQ(record->state(), proto::CHUNK_SEALED);
    EXPECT_EQ(record->sealed().seq(), 5u);
    EXPECT_EQ(record->length(), 4000u);
    EXPECT_EQ(InodeRecordOf(h_.core().txn(), InodeId(inode_))->size(), 4000u);
    EXPECT_GE(record->carriers_size(), 2);
  }

  uint64_t inode_ = 0;
  ChunkId chunk_;
  FakeReplicas::Replica old_copy_;
  FakeReplicas::Replica leftover_;  // newer than the backup, and not the last one
};

TEST_F(RestoredTest, ServersThatJoinedSinceComeBackWithWhatTheyHave) {
  for (uint32_t i = 1; i <= 6; ++i) h_.StartServer(i);
  EXPECT_EQ(h_.core().servers().up(), 6u);
  h_.Advance(20'000);
  ExpectTheNewestCopy();
}

TEST_F(RestoredTest, TheyMayComeLongAfterTheOthers) {
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  h_.Advance(60'000);
  for (uint32_t i = 4; i <= 6; ++i) h_.StartServer(i);
  h_.Advance(20'000);
  ExpectTheNewestCopy();
}

TEST_F(RestoredTest, OldCopiesAreNoReasonToEraseTheNewOnes) {
  for (uint32_t i = 1; i <= 3; ++i) h_.replicas(i).all()[chunk_] = old_copy_;
  for (uint32_t i = 1; i <= 6; ++i) h_.StartServer(i);
  h_.Advance(20'000);
  ExpectTheNewestCopy();
}

TEST_F(RestoredTest, WhatAMemberHasIsNotTakenBeforeTheOthersWereAsked) {
  h_.replicas(1).all()[chunk_] = leftover_;
  for (uint32_t i = 1; i <= 6; ++i) h_.StartServer(i);
  h_.Advance(20'000);
  ExpectTheNewestCopy();
}

TEST_F(RestoredTest, ServersThatComeWhileMembersAreWaitedForTakeTheirPlaces) {
  h_.replicas(1).all()[chunk_] = leftover_;
  h_.StartServer(1);
  h_.Advance(20'000);
  ASSERT_NE(h_.core().parts().reconfigurations.Running(chunk_), nullptr);
  for (uint32_t i = 4; i <= 5; ++i) h_.StartServer(i);
  h_.Advance(20'000);
  ExpectTheNewestCopy();
}

TEST_F(RestoredTest, CopiesOfAnInterruptedMoveDoNotBlockTheMembersOnRecord) {
  for (uint32_t i = 1; i <= 3; ++i) h_.replicas(i).all()[chunk_] = old_copy_;
  h_.replicas(4).all()[chunk_] = leftover_;
  h_.replicas(5).all().erase(chunk_);
  for (uint32_t i = 1; i <= 5; ++i) h_.StartServer(i);
  std::optional<Status> outcome;
  h_.core().parts().reconfigurations.Start({.chunk = chunk_}, [&](const Status& status) { outcome = status; });
  h_.Advance(60'000);
  ASSERT_TRUE(outcome);
  EXPECT_TRUE(outcome->ok()) << outcome->ToString();
  const auto record = ChunkRecordOf(h_.core().txn(), chunk_);
  ASSERT_TRUE(record);
  EXPECT_EQ(record->state(), proto::CHUNK_SEALED);
  EXPECT_EQ(record->pending_epoch(), 0u);
  EXPECT_EQ(record->sealed().seq(), 3u);
}

TEST_F(RestoredTest, WhatComesTooLateIsKeptForAWhile) {
  for (uint32_t i = 1; i <= 2; ++i) h_.replicas(i).all()[chunk_] = leftover_;
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  h_.Advance(60'000);
  ASSERT_GT(ChunkRecordOf(h_.core().txn(), chunk_)->sealed().epoch(), 1ull << 40);
  for (uint32_t i = 4; i <= 6; ++i) h_.StartServer(i);
  h_.Advance(120'000);
  for (uint32_t i = 4; i <= 6; ++i) EXPECT_EQ(h_.replicas(i).quarantined, std::vector<ChunkId>{chunk_});
}

TEST_F(RestoredTest, AcceptingALossTakesTheLastCopyWhereverItIs) {
  for (uint32_t i = 1; i <= 4; ++i) h_.StartServer(i);
  h_.Advance(20'000);
  EXPECT_EQ(ChunkRecordOf(h_.core().txn(), chunk_)->sealed().seq(), 3u) << "one of three may have missed the end";
  AcceptTheLoss();
  ExpectTheNewestCopy();
}

TEST_F(RestoredTest, AlsoWhenNoMemberOnRecordIsUp) {
  for (uint32_t i = 5; i <= 6; ++i) h_.replicas(i).all().clear();
  for (uint32_t i = 4; i <= 6; ++i) h_.StartServer(i);
  h_.Advance(20'000);
  EXPECT_EQ(ChunkRecordOf(h_.core().txn(), chunk_)->sealed().seq(), 3u);
  AcceptTheLoss();
  ExpectTheNewestCopy();
}

// The backup was made while a writer had the chunk open. It was sealed since, and moved to the other three.
class OpenInBackupTest : public LogTailTest {
 protected:
  void SetUp() override {
    for (uint32_t i = 1; i <= 6; ++i) h_.StartServer(i);
    LogTailTest::SetUp();
    created_ = a_->Create(kRoot, "f");
    ASSERT_EQ(created_.entry().layout_size(), 1);
    chunk_ = ChunkId(created_.entry().layout(0).chunk());
    for (uint32_t i = 1; i <= 6; ++i) {
      const auto& members = created_.entry().layout(0).members();
      (std::find(members.begin(), members.end(), h_.server(i).id) != members.end() ? members_ : others_).push_back(i);
    }
    proto::LogCommand ahead;  // as RestoreBackup does
    ahead.mutable_reserve_ids()->set_epochs_below(1ull << 40);
    h_.core().Apply(ahead);
    h_.Settle();
    h_.KeepDisk();
  }
  void WriteAndMove(const std::function<void()>& meanwhile = [] {}) {
    h_.Write(created_.entry().layout(0), 3, 3000);
    proto::Request seal;
    *seal.mutable_write_back()->add_commits() = h_.SealCommit(created_.entry().attr().inode(), created_.leases(0).number(),
                                                              created_.entry().layout(0), 3, 3000, proto::LEASE_NONE);
    ASSERT_EQ(CodeOf(a_->Call(seal)), StatusCode::kOk);
    ReconfigureRequest move;
    move.chunk = chunk_;
    move.purpose = replication::ReconfigurePurpose::kMove;
    move.min_carriers = 3;
    for (uint32_t i : others_) move.members.emplace_back(h_.server(i).id);
    h_.core().parts().reconfigurations.Start(std::move(move), nullptr);
    meanwhile();
    h_.Advance(10'000);
    for (uint32_t i : members_) ASSERT_EQ(h_.replicas(i).Find(chunk_), nullptr);
  }
  void Start(const std::vector<uint32_t>& servers) {
    for (uint32_t i : servers) h_.StartServer(i);
    h_.Advance(30'000);
  }
  void ExpectTheCopy() {
    const auto record = ChunkRecordOf(h_.core().txn(), chunk_);
    ASSERT_TRUE(record);
    EXPECT_EQ(record->state(), proto::CHUNK_SEALED);
    EXPECT_EQ(record->length(), 3000u);
    EXPECT_EQ(InodeRecordOf(h_.core().txn(), InodeId(record->inode()))->size(), 3000u);
    EXPECT_EQ(Find(*Reader(), kRoot, "f"), record->inode());
  }
  std::shared_ptr<FakeClient> Reader() {
    auto client = h_.NewClient();
    client->Hello();
    return client;
  }

  proto::Reply created_;
  ChunkId chunk_;
  std::vector<uint32_t> members_, others_;
};

TEST_F(OpenInBackupTest, AMoveThatWasUnderWayIsFound) {
  WriteAndMove([this] {
    for (uint32_t i : others_) h_.server(i).mute = true;
    h_.Advance(100);
    h_.KeepDisk();
    for (uint32_t i : others_) h_.server(i).AnswerHeld();
  });
  h_.LosePower();
  Start({1, 2, 3, 4, 5, 6});
  ExpectTheCopy();
}

TEST_F(OpenInBackupTest, ItIsFoundWhereItIsNow) {
  WriteAndMove();
  h_.LosePower();
  Start({1, 2, 3, 4, 5, 6});
  ExpectTheCopy();
}

TEST_F(OpenInBackupTest, ItIsNotGivenUpAsEmptyWhileServersAreMissing) {
  WriteAndMove();
  h_.LosePower();
  Start(members_);
  ASSERT_TRUE(ChunkRecordOf(h_.core().txn(), chunk_)) << "the file would be zeros there";
  Start(others_);
  ExpectTheCopy();
}

TEST_F(OpenInBackupTest, OneCopyOfThreeMayNotBeTheLast) {
  WriteAndMove();
  h_.LosePower();
  Start({members_[0], members_[1], members_[2], others_[0]});
  ASSERT_TRUE(ChunkRecordOf(h_.core().txn(), chunk_));
  EXPECT_EQ(ChunkRecordOf(h_.core().txn(), chunk_)->state(), proto::CHUNK_DAMAGED);
  for (uint32_t i : {others_[1], others_[2]}) h_.replicas(i).all().clear();
  Start({others_[1], others_[2]});
  EXPECT_FALSE(h_.core().forgotten().None());
  h_.RestartMaster();
  Start({1, 2, 3, 4, 5, 6});
  EXPECT_EQ(ChunkRecordOf(h_.core().txn(), chunk_)->state(), proto::CHUNK_DAMAGED);
  h_.replicas(others_[1]).all()[chunk_] = *h_.replicas(others_[0]).Find(chunk_);  // its disk is back
  h_.RestartMaster();
  Start({1, 2, 3, 4, 5, 6});
  ExpectTheCopy();
}

TEST_F(OpenInBackupTest, WhatWasNeverWrittenIsGivenUp) {
  h_.LosePower();
  Start({1, 2, 3, 4, 5, 6});
  EXPECT_FALSE(ChunkRecordOf(h_.core().txn(), chunk_));
}

// Found by the simulator (seed 809296): a writer and the master go at once, and with them all that says that the writer had a lease. Readers
// were shown the older seal, and later the newer one.
class ForgottenLeaseTest : public LogTailTest {
 protected:
  void SetUp() override {
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
    LogTailTest::SetUp();
  }
  void Lose(bool written) {
    const auto [inode, layout] = h_.SealedFile(*a_, "f", 3000);
    inode_ = inode;
    h_.KeepDisk();
    const proto::Reply opened = b_->Wait(b_->SendLease(inode_, proto::LEASE_WRITE, 0, 1));
    ASSERT_EQ(CodeOf(opened), StatusCode::kOk);
    written_ = opened.layout().chunks(0);
    if (written) Write();
    h_.LosePower();
  }
  void Write() { h_.Write(written_, 2, 4000, {written_.members(0), written_.members(1)}); }
  // a and b do not come back.
  void EndGrace() {
    h_.Advance(11'000);
    c_ = h_.NewClient();
    c_->Hello();
  }
  uint64_t Ask() {
    proto::Request request;
    request.mutable_layout()->set_inode(inode_);
    request.mutable_layout()->set_count(1);
    return c_->Send(request);
  }
  void Start(int member) { h_.StartServer(h_.IndexOf(written_.members(member))); }
  // The first member, which does not come back for now.
  void LoseWhatOneAloneHas() {
    Lose(false);
    h_.Write(written_, 2, 4000, {written_.members(0)});
    EndGrace();
    Start(1);
    Start(2);
  }
  // What a master leaves that stops in the middle of a configuration procedure.
  void BeginProcedure() {
    proto::LogCommand command;
    const uint64_t epoch = h_.core().ids().NextEpoch().value();
    command.mutable_begin_reconfiguration()->set_chunk(written_.chunk());
    command.mutable_begin_reconfiguration()->set_epoch(epoch);
    command.set_new_epoch(epoch);
    ASSERT_TRUE(h_.core().Apply(command).ok());
    h_.Settle();
  }
  void ExpectWhatWasWritten(uint64_t asked) {
    const proto::Reply reply = c_->Wait(asked);
    ASSERT_EQ(reply.layout().chunks_size(), 1) << reply.status().message();
    EXPECT_EQ(reply.layout().chunks(0).sealed().seq(), written_.base().seq() + 2);
    EXPECT_EQ(reply.layout().attr().size(), 4000u);
  }

  uint64_t inode_ = 0;
  proto::ChunkLayout written_;
  std::shared_ptr<FakeClient> c_;
};

TEST_F(ForgottenLeaseTest, ReadersWaitUntilServersSaidWhatTheyHave) {
  Lose(true);
  EndGrace();
  const uint64_t layout = Ask();
  const uint64_t attributes = c_->SendGetAttr(inode_, true);
  Start(2);
  h_.Advance(1'000);
  EXPECT_FALSE(c_->HasReply(layout)) << "one of three need not know of what two confirmed";
  EXPECT_FALSE(c_->HasReply(attributes));
  proto::Request list;
  list.mutable_read_dir()->set_inode(kRoot);
  list.mutable_read_dir()->set_with_attrs(true);
  list.mutable_read_dir()->set_want_layout(true);
  list.mutable_read_dir()->set_want_lease(true);
  const proto::Reply listed = c_->Call(list);
  ASSERT_EQ(listed.read_dir().entries_size(), 1);
  EXPECT_EQ(listed.read_dir().entries(0).layout_size(), 0);
  for (const proto::Lease& lease : listed.leases()) EXPECT_NE(lease.inode(), inode_) << "its size would be cached";
  Start(0);
  h_.Advance(1'000);
  ExpectWhatWasWritten(layout);
  EXPECT_EQ(c_->Wait(attributes).entry().attr().size(), 4000u);
  EXPECT_FALSE(h_.core().forgotten().None()) << "one was not asked yet";
  Start(1);
  h_.Advance(1'000);
  EXPECT_TRUE(h_.core().forgotten().None());
}

TEST_F(ForgottenLeaseTest, ItIsRememberedOverFurtherRestarts) {
  Lose(true);
  EndGrace();
  h_.RestartMaster();
  Start(2);
  EndGrace();
  const uint64_t layout = Ask();
  h_.Advance(1'000);
  EXPECT_FALSE(c_->HasReply(layout));
  Start(1);
  h_.Advance(1'000);
  ExpectWhatWasWritten(layout);
}

TEST_F(ForgottenLeaseTest, WhenTooFewServersComeBackReadsFailAndSayWhy) {
  Lose(true);
  EndGrace();
  Start(2);
  const uint64_t layout = Ask();
  h_.Advance(h_.core().options().write_timeout_ms + 1'000);
  const proto::Reply refused = c_->Wait(layout);
  EXPECT_EQ(CodeOf(refused), StatusCode::kNoQuorum);
  EXPECT_NE(refused.status().message().find("did not say yet"), std::string::npos) << refused.status().message();
  const uint64_t again = Ask();
  EXPECT_TRUE(c_->HasReply(again)) << "nobody waits once more for each file";
  const proto::Reply found = c_->Lookup(kRoot, "f");
  EXPECT_EQ(CodeOf(found), StatusCode::kOk) << "whoever decides about the file has to find it";
  for (const proto::Lease& lease : found.leases()) EXPECT_NE(lease.inode(), inode_);
  EXPECT_EQ(found.entry().layout_size(), 0);
  Start(0);
  h_.Advance(1'000);
  ExpectWhatWasWritten(Ask());
}

// Found by the simulator (--focus 8 --seed 6106): one member alone has it, so it never was confirmed to anybody, and it comes after others
// were read.
TEST_F(ForgottenLeaseTest, WhatWasNeverConfirmedDoesNotComeToLightLate) {
  LoseWhatOneAloneHas();
  EXPECT_EQ(c_->GetAttr(inode_, true).entry().attr().size(), 3000u);
  Start(0);
  h_.Advance(3'000);
  const proto::ChunkRecord record = *ChunkRecordOf(h_.core().txn(), ChunkId(written_.chunk()));
  EXPECT_EQ(record.sealed().seq(), written_.base().seq());
  EXPECT_EQ(c_->GetAttr(inode_).entry().attr().size(), 3000u);
  EXPECT_EQ(h_.replicas(h_.IndexOf(written_.members(0))).Find(ChunkId(written_.chunk()))->state.accepted, FromProto(record.sealed()));
}

// The next master knows nothing of who was shown what, except from the record.
TEST_F(ForgottenLeaseTest, WhatComesLateAfterAnotherRestartDoesNotComeToLightEither) {
  LoseWhatOneAloneHas();
  EXPECT_EQ(c_->GetAttr(inode_, true).entry().attr().size(), 3000u);
  h_.RestartMaster();
  Start(0);
  EndGrace();
  Start(1);
  Start(2);
  h_.Advance(3'000);
  EXPECT_EQ(c_->GetAttr(inode_, true).entry().attr().size(), 3000u);
  EXPECT_TRUE(h_.core().forgotten().None());
}

// What a procedure of the master before had put behind the seal lies under an epoch that nobody is asked about.
TEST_F(ForgottenLeaseTest, NothingIsDecidedWhileAConfigurationIsChanged) {
  Lose(false);
  EndGrace();
  BeginProcedure();
  const uint64_t epoch = ChunkRecordOf(h_.core().txn(), ChunkId(written_.chunk()))->pending_epoch();
  ASSERT_NE(epoch, 0u);
  h_.RestartMaster();
  Start(1);
  Start(2);
  EndGrace();
  const uint64_t layout = Ask();
  h_.Advance(3'000);
  const proto::Reply shown = c_->Wait(layout);
  ASSERT_EQ(shown.layout().chunks_size(), 1) << shown.status().message();
  EXPECT_GT(shown.layout().chunks(0).sealed().epoch(), epoch) << "the procedure goes on first, under an epoch of its own";
}

// A server that stays away keeps the question open for days, and repair goes on meanwhile.
TEST_F(ForgottenLeaseTest, AReadWaitsForAProcedureThatBeganJustNow) {
  LoseWhatOneAloneHas();
  h_.Advance(2 * h_.core().options().write_timeout_ms);
  BeginProcedure();
  const uint64_t layout = Ask();
  EXPECT_FALSE(c_->HasReply(layout)) << c_->Wait(layout).status().message();
}

TEST_F(ForgottenLeaseTest, AReadOfWhatWasDecidedWaitsForNoProcedure) {
  LoseWhatOneAloneHas();
  ASSERT_TRUE(c_->HasReply(Ask()));
  BeginProcedure();
  EXPECT_TRUE(c_->HasReply(Ask()));
}

TEST_F(ForgottenLeaseTest, NorDoesItWhenTheNextWriterVanishesBeforeItWrote) {
  LoseWhatOneAloneHas();
  const proto::Reply opened = c_->Wait(c_->SendLease(inode_, proto::LEASE_WRITE, 0, 1));
  ASSERT_EQ(opened.layout().chunks_size(), 1) << opened.status().message();
  h_.StopServer(h_.IndexOf(written_.members(1)));
  c_->Goodbye();
  Start(0);
  h_.Advance(15'000);
  c_ = h_.NewClient();
  c_->Hello();
  EXPECT_EQ(c_->GetAttr(inode_, true).entry().attr().size(), 3000u);
}

// Its flush may wait for the very chunk that is decided: asked to give its lease back first, it could only fail.
TEST_F(ForgottenLeaseTest, AWriterKeepsItsLeaseWhileAChunkOfItsFileIsDecided) {
  LoseWhatOneAloneHas();
  const proto::Reply lease = c_->Wait(c_->SendLease(inode_, proto::LEASE_WRITE));
  ASSERT_EQ(lease.leases_size(), 1) << lease.status().message();
  Start(0);
  const uint64_t announced = c_->SendAnnounce(inode_, lease.leases(0).number());
  h_.Advance(3'000);
  EXPECT_EQ(c_->Wait(announced).layout().chunks_size(), 1) << c_->Wait(announced).status().message();
  EXPECT_TRUE(c_->recalls.empty());
}

// The lease is on disk; that a chunk was opened under it is not.
TEST_F(ForgottenLeaseTest, AChunkOpenedUnderAnOldLeaseIsAskedForToo) {
  const auto [inode, sealed] = h_.SealedFile(*a_, "f", 3000);
  inode_ = inode;
  const uint64_t lease = b_->Wait(b_->SendLease(inode_, proto::LEASE_WRITE)).leases(0).number();
  h_.KeepDisk();
  const proto::Reply opened = b_->Wait(b_->SendAnnounce(inode_, lease));
  ASSERT_EQ(opened.layout().chunks_size(), 1) << opened.status().message();
  written_ = opened.layout().chunks(0);
  Write();
  h_.LosePower();
  EndGrace();
  const uint64_t layout = Ask();
  Start(2);
  h_.Advance(1'000);
  EXPECT_FALSE(c_->HasReply(layout));
  Start(0);
  h_.Advance(1'000);
  ExpectWhatWasWritten(layout);
}

// Their holder does not know that the master went: until its term is over it goes on writing.
TEST_F(ForgottenLeaseTest, ServersAreAskedWhenNobodyCanWriteAnyMore) {
  Lose(false);
  for (int i = 0; i < 3; ++i) Start(i);
  h_.Advance(1'000);
  Write();
  EndGrace();
  ExpectWhatWasWritten(Ask());
}

}  // namespace
}  // namespace cairn::master
