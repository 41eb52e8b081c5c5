// Repair finishes without an operator wherever a current copy is left, and nothing waits behind it.
#include <algorithm>

#include "master/repair/chunk_loss.h"
#include "master/repair/repair_manager.h"
#include "tests/master/core_admin_fixture.h"

namespace cairn::master {
namespace {

class RepairTest : public CoreAdminTest {
 protected:
  void Start(uint32_t servers, uint32_t replicas = 3, uint32_t write_quorum = 2) {
    StartServers(servers);
    Connect();
    proto::Request set;
    set.mutable_set_policy()->set_inode(kRootInode.value());
    proto::Policy* policy = set.mutable_set_policy()->mutable_policy();
    *policy = DefaultPolicy();
    policy->set_replicas(replicas);
    policy->set_write_quorum(write_quorum);
    ASSERT_EQ(client_->Call(set).status().code(), 0U);
  }
  void Connect() {
    client_ = h_.NewClient();
    client_->Hello();
  }
  void MakeSealed() { std::tie(inode_, layout_) = h_.SealedFile(*client_, "f"); }
  // Server i + 1 gets mutations[i] mutations, and is a thousand bytes long for each.
  void MakeOpen(const std::vector<uint64_t>& mutations) {
    const proto::Reply created = client_->Create(kRootInode.value(), "f");
    inode_ = created.entry().attr().inode();
    layout_ = created.entry().layout(0);
    for (uint32_t i = 0; i < mutations.size(); ++i)
      h_.Write(layout_, mutations[i], mutations[i] * 1000, {i + 1});
  }
  void MakeMany(int count, uint64_t bytes) {
    for (int i = 0; i < count; ++i) h_.SealedFile(*client_, "many" + std::to_string(i), bytes);
  }
  void Up(const std::vector<uint32_t>& servers) {
    for (const uint32_t server : servers) h_.StartServer(server);
  }
  void Down(const std::vector<uint32_t>& servers) {
    for (const uint32_t server : servers) h_.StopServer(server);
  }
  void Fill(const std::vector<uint32_t>& servers) {
    for (const uint32_t server : servers) h_.replicas(server).full = true;
  }
  void LoseWriter() {
    client_->Disconnect();
    AdvanceSeconds(20);
    Connect();
  }
  // The writer dropped servers 1 and 2 after they had confirmed `seq`.
  proto::Reply AskForReplacement(uint64_t seq) {
    proto::Request request;
    proto::ChunkTroubleOp* op = request.mutable_chunk_trouble();
    op->set_inode(inode_);
    op->set_chunk(layout_.chunk());
    op->set_epoch(layout_.epoch());
    op->set_need_replacement(true);
    for (const uint32_t server : {1U, 2U}) {
      proto::MemberTrouble* member = op->add_members();
      member->set_server(server);
      member->set_confirmed_seq(seq);
      *member->mutable_status() = ToProto(Status(StatusCode::kUnavailable, "connection refused"));
    }
    return After(11, client_->Send(request));
  }
  proto::Reply After(int seconds, uint64_t request) {
    AdvanceSeconds(seconds);
    return client_->Wait(request);
  }
  uint64_t SendOpenForWriting() {
    const proto::Reply lease = client_->Wait(client_->SendLease(inode_, proto::LEASE_WRITE, 0, 1));
    return client_->SendAnnounce(inode_, lease.leases().empty() ? 0 : lease.leases(0).number());
  }
  ChunkId Chunk() const { return ChunkId(layout_.chunk()); }
  proto::ChunkRecord Record() {
    return ChunkRecordOf(h_.core().txn(), Chunk()).value_or(proto::ChunkRecord());
  }
  // Servers that are up and hold an intact copy of the stamp.
  uint32_t CopiesAt(Stamp stamp) {
    uint32_t copies = 0;
    for (const auto& [id, server] : h_.core().servers().all()) {
      const FakeReplicas::Replica* replica = h_.replicas(id.value()).Find(Chunk());
      if (server.up && replica != nullptr && !replica->corrupt && replica->state.accepted == stamp) ++copies;
    }
    return copies;
  }
  uint32_t Copies() { return CopiesAt(FromProto(Record().sealed())); }
  std::string_view Loss() {
    const auto loss = h_.core().parts().losses.LossOf(Chunk(), Record());
    return loss ? LossKindName(loss->kind) : "";
  }
  void Damage(const std::vector<int>& blocks) {
    Down({1, 2, 3});
    for (uint32_t i = 0; i < 3; ++i) {
      h_.replicas(i + 1).all()[Chunk()].corrupt = true;
      h_.replicas(i + 1).all()[Chunk()].bad_block = blocks[i];
    }
    Up({1, 2, 3});
    AdvanceSeconds(5);
  }
  void AcceptAndExpectWhole(uint64_t size) {
    proto::AcceptLossRequest request;
    request.set_chunk(layout_.chunk());
    request.set_reason("test");
    request.set_operator_("tester");
    h_.core().parts().chunk_admin.AcceptLoss(request, [](const proto::AcceptLossResponse&) {});
    AdvanceSeconds(5);
    EXPECT_EQ(Loss(), "");
    EXPECT_EQ(Copies(), 3U);
    EXPECT_EQ(client_->GetAttr(inode_).entry().attr().size(), size);
    EXPECT_EQ(client_->Wait(SendOpenForWriting()).layout().chunks_size(), 1);
  }
  // Server 3 is down and 1 cannot catch up with 2.
  void StarveRecovery() {
    Start(3);
    MakeOpen({2, 5, 5});
    Fill({1, 2});
    Down({3});
    LoseWriter();
    ASSERT_EQ(Record().state(), proto::CHUNK_OPEN);
  }
  // Server 4 takes copies and never finishes them; 5 works.
  void RepairOntoAHungServer() {
    Start(3);
    MakeMany(40, 1000);
    Up({4, 5});
    h_.server(4).copies_slowly = true;
    Down({1});
    AdvanceSeconds(32);
    ASSERT_GT(ListedOn(1), 0U);
  }

  std::shared_ptr<FakeClient> client_;
  uint64_t inode_ = 0;
  proto::ChunkLayout layout_;
};

class LastCopyTest : public RepairTest, public testing::WithParamInterface<std::pair<uint32_t, uint32_t>> {};

TEST_P(LastCopyTest, IsReplicatedAgainAfterARestartAndCanBeWrittenAndDeleted) {
  const auto [replicas, write_quorum] = GetParam();
  Start(replicas, replicas, write_quorum);
  MakeSealed();
  h_.RestartMaster();
  for (uint32_t server = replicas; server < 2 * replicas; ++server) h_.StartServer(server);
  AdvanceSeconds(45);
  EXPECT_EQ(Copies(), replicas);
  EXPECT_EQ(MembersOf(layout_.chunk()).front(), replicas);
  EXPECT_EQ(Record().write_quorum(), write_quorum);
  Connect();
  EXPECT_EQ(client_->Wait(SendOpenForWriting()).layout().chunks_size(), 1);
  EXPECT_EQ(client_->Unlink(kRootInode.value(), "f").status().message(), "");
}

std::vector<std::pair<uint32_t, uint32_t>> PoliciesUpToFiveReplicas() {
  std::vector<std::pair<uint32_t, uint32_t>> policies;
  for (uint32_t n = 2; n <= 5; ++n) {
    for (uint32_t w = 1; w <= n; ++w) policies.emplace_back(n, w);
  }
  return policies;
}
INSTANTIATE_TEST_SUITE_P(EveryPolicy, LastCopyTest, testing::ValuesIn(PoliciesUpToFiveReplicas()));

TEST_F(RepairTest, AfterALostLogTailTheLastCopyIsCopiedButDecidesNothing) {
  Start(3);
  MakeSealed();
  Up({4, 5});
  h_.KeepDisk();
  h_.Write(client_->Wait(SendOpenForWriting()).layout().chunks(0), 2, 2000, {1, 2});
  h_.LosePower();
  Up({3, 4, 5});
  AdvanceSeconds(60);
  EXPECT_EQ(Copies(), 3U);
  EXPECT_EQ(Record().epoch(), layout_.epoch());
  EXPECT_EQ(Loss(), "undecided");
  Up({1});
  AdvanceSeconds(30);
  EXPECT_EQ(Record().sealed().seq(), 5U);
  EXPECT_EQ(Copies(), 3U);
}

TEST_F(RepairTest, ASpareCopyOutlivesAllMembers) {
  Start(3, 3, 3);
  MakeSealed();
  Up({4});
  Down({1, 2});
  AdvanceSeconds(15);
  EXPECT_EQ(Copies(), 2U);
  h_.RestartMaster();
  Up({4, 5, 6});
  AdvanceSeconds(30);
  EXPECT_EQ(MembersOf(layout_.chunk()), (std::vector<uint32_t>{4, 5, 6}));
  EXPECT_EQ(Copies(), 3U);
}

TEST_F(RepairTest, AWriteThatMustFailLeavesTheChunkSealed) {
  Start(3);
  MakeSealed();
  Down({1, 2});
  EXPECT_EQ(FromProto(After(11, SendOpenForWriting()).status()).code(), StatusCode::kNoQuorum);
  LoseWriter();
  EXPECT_EQ(Record().state(), proto::CHUNK_SEALED);
  EXPECT_EQ(Copies(), 1U);
  EXPECT_EQ(Loss(), "");
}

TEST_F(RepairTest, AChunkIsOpenedOnlyWhenAQuorumAnswersAlthoughAllCountAsUp) {
  Start(3);
  MakeSealed();
  h_.server(1).mute = h_.server(2).mute = true;
  const proto::Reply lease = After(1, client_->SendLease(inode_, proto::LEASE_WRITE, 0, 1));
  const proto::Reply refused = After(11, client_->SendAnnounce(inode_, lease.leases(0).number()));
  EXPECT_NE(refused.status().message().find("cs2 does not answer"), std::string::npos);
  EXPECT_EQ(Record().state(), proto::CHUNK_SEALED);
  h_.server(2).AnswerHeld();
  EXPECT_EQ(client_->Wait(client_->SendAnnounce(inode_, lease.leases(0).number())).status().code(), 0U);
  EXPECT_EQ(Record().state(), proto::CHUNK_OPEN);
}

TEST_F(RepairTest, ARemovedServerWithTheOnlyCopyCanBeTakenBack) {
  Start(1, 1, 1);
  MakeSealed();
  Up({2, 3});
  Down({1});
  ASSERT_TRUE(Change(proto::SERVER_REMOVE, 1).ok());
  AdvanceSeconds(40);
  ASSERT_EQ(Loss(), "no-copy");
  ASSERT_TRUE(Change(proto::SERVER_UNDRAIN, 1).ok());
  Up({1});
  AdvanceSeconds(5);
  EXPECT_EQ(Loss(), "");
  EXPECT_EQ(Copies(), 1U);
}

TEST_F(RepairTest, AWriterDoesNotOpenAChunkWhoseDeleteIsBeingPrepared) {
  Start(3);
  MakeSealed();
  const proto::Reply lease = client_->Wait(client_->SendLease(inode_, proto::LEASE_WRITE));
  h_.server(1).mute = h_.server(2).mute = true;
  const uint64_t announce = client_->SendAnnounce(inode_, lease.leases(0).number());
  const uint64_t unlink = client_->SendUnlink(kRootInode.value(), "f");
  h_.server(2).AnswerHeld();
  EXPECT_EQ(After(1, unlink).status().code(), 0U);
  EXPECT_NE(client_->Wait(announce).status().code(), 0U);
}

TEST_F(RepairTest, AnUndecidedChunkCountsAsDamagedAlthoughItHasAWriteQuorum) {
  Start(3, 3, 1);
  MakeOpen({2, 2, 2});
  Down({1});
  LoseWriter();
  EXPECT_EQ(h_.core().repair().counters().damaged, 1U);
  Up({1});
  AdvanceSeconds(5);
  EXPECT_EQ(h_.core().repair().counters().damaged, 0U);
}

TEST_F(RepairTest, AStalledMasterIsNamedAndItsServersAreNotBlamed) {
  Start(3);
  h_.clock().Advance(60 * kNanosPerSecond);
  Down({1});
  Up({1});
  EXPECT_TRUE(HasEvent("master.stalled"));
  EXPECT_TRUE(h_.core().servers().Find(ServerId(1))->downs_ns.empty());
}

TEST_F(RepairTest, AWriterProvesTheLastCopyCurrent) {
  Start(3);
  MakeOpen({3, 3, 4});
  Up({4, 5});
  Down({1, 2});
  const proto::Reply reply = AskForReplacement(3);
  ASSERT_EQ(reply.layout().chunks_size(), 1) << reply.status().message();
  EXPECT_EQ(reply.layout().chunks(0).base().seq(), 4U);
}

TEST_F(RepairTest, ALastCopyThatLacksConfirmedWritesIsPreservedUntilTheLossIsAccepted) {
  Start(3);
  MakeOpen({3, 3, 2});
  Up({4, 5, 6});
  Down({1, 2});
  EXPECT_EQ(FromProto(AskForReplacement(3).status()).code(), StatusCode::kNoQuorum);
  LoseWriter();
  EXPECT_EQ(Loss(), "undecided");
  EXPECT_EQ(CopiesAt({Epoch(layout_.epoch()), 2}), 3U);
  Down({3});
  AcceptAndExpectWhole(2000);
}

TEST_F(RepairTest, AChunkWithoutAnyCopyBecomesZerosWhenTheLossIsAccepted) {
  Start(3);
  MakeSealed();
  Up({4, 5, 6});
  Down({1, 2, 3});
  AdvanceSeconds(40);
  EXPECT_EQ(Loss(), "no-copy");
  ASSERT_EQ(client_->GetAttr(inode_, /*want_lease=*/true).leases_size(), 1);
  AcceptAndExpectWhole(1000);
  EXPECT_EQ(client_->recalls.size(), 1U) << "cached bytes are no longer true";
  EXPECT_EQ(Record().length(), 0U);
}

TEST_F(RepairTest, AStaleCopyIsUsedWhenTheLossIsAccepted) {
  Start(3);
  MakeSealed();
  Up({4, 5});
  Down({1, 2, 3});
  --h_.replicas(3).all()[Chunk()].state.accepted.seq;
  Up({3});
  AdvanceSeconds(40);
  EXPECT_EQ(Loss(), "stale-copies");
  AcceptAndExpectWhole(1000);
  EXPECT_EQ(Record().sealed().seq(), 2U);
}

TEST_F(RepairTest, CopiesWithDifferentBadBlocksHealOneAnother) {
  Start(3);
  MakeSealed();
  Damage({1, 2, 3});
  EXPECT_EQ(Copies(), 3U);
}

TEST_F(RepairTest, ABlockThatIsBadEverywhereIsALoss) {
  Start(3);
  MakeSealed();
  Damage({2, 2, 2});
  EXPECT_EQ(Loss(), "bad-blocks");
  EXPECT_EQ(h_.core().repair().counters().damaged, 1U);
  AcceptAndExpectWhole(1000);
  EXPECT_EQ(h_.core().repair().counters().damaged, 0U);
}

TEST_F(RepairTest, ADiskThatIsReportedHungHoldsNoSlot) {
  RepairOntoAHungServer();
  h_.on_heartbeat = [this](uint32_t index, proto::Heartbeat* heartbeat) {
    if (index != 4) return;
    *heartbeat->add_disks() = h_.core().servers().Find(ServerId(4))->disks.front();
    heartbeat->mutable_disks(0)->set_hung_ms(10'000);
  };
  AdvanceSeconds(3);
  EXPECT_EQ(ListedOn(5), 40U);
  EXPECT_EQ(h_.core().repair().counters().running, 0U);
}

TEST_F(RepairTest, AHungServerThatDoesNotSaySoHoldsNoSlotAndIsUsedAgainLater) {
  RepairOntoAHungServer();
  AdvanceSeconds(22);
  EXPECT_EQ(ListedOn(5), 40U);
  h_.server(4).copies_slowly = false;
  h_.server(4).AnswerHeld();
  Down({2});
  AdvanceSeconds(35);
  EXPECT_EQ(ListedOn(4), 40U);
}

TEST_F(RepairTest, AWriterDoesNotWaitForARepairSlot) {
  Start(3);
  MakeMany(20, 8U << 20U);
  MakeSealed();
  Up({4});
  h_.server(4).copies_slowly = true;
  Down({1, 2});
  AdvanceSeconds(2);
  h_.server(4).copies_slowly = false;  // the copies that it has taken keep all its slots
  AdvanceSeconds(2);
  ASSERT_EQ(Copies(), 1U);
  EXPECT_EQ(After(1, SendOpenForWriting()).layout().chunks_size(), 1);
}

TEST_F(RepairTest, SmallChunksAreRepairedInBatches) {
  Start(3);
  MakeMany(300, 4096);
  Up({4});
  Down({1});
  AdvanceSeconds(33);
  EXPECT_EQ(ListedOn(4), 300U);
  EXPECT_LE(h_.server(4).commands.size(), 20U);
}

TEST_F(RepairTest, RecoveryOnFullDisksKeepsExactlyWhatAQuorumHas) {
  Start(3);
  MakeOpen({2, 5, 9});
  Fill({1, 2, 3});
  LoseWriter();
  EXPECT_EQ(Record().sealed().seq(), 5U);
  EXPECT_EQ(client_->GetAttr(inode_).entry().attr().size(), 5000U);
}

TEST_F(RepairTest, AFileWithoutRoomForItsRecoveryIsListedAndDeleted) {
  StarveRecovery();
  EXPECT_EQ(client_->Lookup(kRootInode.value(), "f").entry().attr().size(), 5000U);
  EXPECT_EQ(client_->GetAttr(inode_).entry().attr().size(), 5000U);
  EXPECT_EQ(After(5, client_->SendUnlink(kRootInode.value(), "f")).status().message(), "");
  EXPECT_EQ(h_.replicas(2).Find(Chunk()), nullptr);
  EXPECT_TRUE(h_.core().parts().recoveries.empty());
}

TEST_F(RepairTest, AFileWithoutRoomForItsRecoveryIsOpenedAndEmptied) {
  StarveRecovery();
  EXPECT_EQ(client_->Wait(client_->SendLease(inode_, proto::LEASE_READ)).layout().attr().size(), 5000U);
  proto::Request request;
  request.mutable_lease()->set_inode(inode_);
  request.mutable_lease()->set_mode(proto::LEASE_WRITE);
  request.mutable_lease()->set_truncate_to_zero(true);
  EXPECT_EQ(After(5, client_->Send(request)).leases_size(), 1);
  EXPECT_EQ(h_.replicas(2).Find(Chunk()), nullptr);
}

}  // namespace
}  // namespace cairn::master
