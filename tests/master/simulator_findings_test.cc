// Orders of events that the simulator found, played step by step: a seed stops replaying its bug when the simulator changes.
// docs/development/simulator.md says why findings are kept as directed tests.
#include <gtest/gtest.h>

#include <memory>
#include <utility>
#include <vector>

#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

class SimulatorFindingsTest : public CoreFixture {
 protected:
  void StartServers() {
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  }
  // The client of `before` on a new stream, with what it kept of the log. It answers no recall by itself.
  std::shared_ptr<FakeClient> Resume(const FakeClient& before, const std::vector<proto::Lease>& held = {}) {
    std::vector<proto::LeaseClaim> claims;
    for (const proto::Lease& lease : held) {
      proto::LeaseClaim& claim = claims.emplace_back();
      claim.set_inode(lease.inode());
      claim.set_mode(lease.mode());
      claim.set_number(lease.number());
    }
    auto client = h_.NewClient();
    client->session = before.session;
    client->next_number = before.next_number;
    client->answer_recalls = false;
    client->SendHello(before.session, std::move(claims), before.kept);
    return client;
  }
  // Stops short of the master's next periodic look at its sessions.
  void AdvanceToJustAfterTheTermOf(const FakeClient& client) {
    const int64_t expires_ns = h_.core().sessions().Find(SessionId(client.session))->expires_ns;
    h_.Advance((expires_ns - h_.clock().NowNanos()) / kNanosPerMilli + 1);
  }
  // Writes and seals the first chunk of a new file; returns the request that tells the master.
  proto::Request WriteAndSeal(const proto::Reply& created, proto::LeaseMode keep) {
    const proto::ChunkLayout& layout = created.entry().layout(0);
    h_.Write(layout, 3, 3000);
    proto::Request request;
    *request.mutable_write_back()->add_commits() =
        h_.SealCommit(created.entry().attr().inode(), created.leases(0).number(), layout, 3, 3000, keep);
    return request;
  }
};

// Seed 74.
TEST_F(SimulatorFindingsTest, ARefusedDeleteEndsWhenItsServersGoDownAfterTheirTimeout) {
  const ChunkId chunk(h_.SealedFile(*a_, "f").second.chunk());
  h_.next_options().command_timeout_ms = 1500;
  h_.RestartMaster();
  StartServers();
  a_ = Resume(*a_);
  b_ = Resume(*b_);
  h_.server(2).mute = h_.server(3).mute = true;
  const uint64_t asked = a_->SendUnlink(kRoot, "f");
  h_.Advance(11'700);  // between the aborts' timeout and their repeat
  ASSERT_EQ(CodeOf(a_->Wait(asked)), StatusCode::kNoQuorum);
  h_.StopServer(2);
  h_.StopServer(3);
  ASSERT_TRUE(h_.core().parts().deletes.Concerns(chunk));
  h_.Advance(2000);
  EXPECT_FALSE(h_.core().parts().deletes.Concerns(chunk)) << "the chunk would never be repaired";
}

TEST_F(SimulatorFindingsTest, ARecoveryWhoseBaseTurnsOutCorruptTakesTheIntactCopies) {
  const proto::ChunkLayout layout = a_->Create(kRoot, "f").entry().layout(0);
  const ChunkId chunk(layout.chunk());
  h_.Write(layout, 2, 2000);
  ASSERT_TRUE(h_.replicas(1).Mutate(chunk, Epoch(layout.epoch()), 3, std::nullopt, 3000).ok());
  h_.server(2).copies_slowly = h_.server(3).copies_slowly = true;
  a_->Goodbye();
  h_.Advance(200);
  ASSERT_GT(h_.replicas(1).Find(chunk)->state.accepted.epoch.value(), layout.epoch()) << "it is the base";
  h_.replicas(1).all()[chunk].corrupt = true;
  for (const uint32_t server : {2u, 3u}) {
    h_.server(server).copies_slowly = false;
    h_.server(server).AnswerHeld();
  }
  h_.Advance(10'000);
  EXPECT_EQ(Record(chunk.value()).state(), proto::CHUNK_SEALED);
  EXPECT_EQ(Record(chunk.value()).length(), 2000u);
}

TEST_F(SimulatorFindingsTest, AnAnswerToAnEarlierRecallDoesNotCountForAStricterOne) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  const proto::InodeCommit lowered = WriteAndSeal(created, proto::LEASE_READ).write_back().commits(0);
  a_->answer_recalls = false;
  auto reader = h_.NewClient();
  reader->Hello();
  reader->SendLease(inode, proto::LEASE_READ);
  reader->Goodbye();  // or the writer would queue behind it
  const uint64_t writes = b_->SendLease(inode, proto::LEASE_WRITE, 0, 1);
  ASSERT_EQ(a_->recalls.size(), 2u);
  a_->AnswerRecall(a_->recalls[0], &lowered);
  h_.Advance(500);
  EXPECT_FALSE(b_->HasReply(writes)) << "a still reads from its cache";
  a_->AnswerRecall(a_->recalls[1]);
  EXPECT_EQ(CodeOf(b_->Wait(writes)), StatusCode::kOk);
}

// Seed 1008093, focus 12, with a server that stays away: the other two are a quorum, and know all that was acknowledged.
TEST_F(SimulatorFindingsTest, RecoveryGoesOnWithoutTheOnlyHolderOfItsBase) {
  const proto::ChunkLayout layout = a_->Create(kRoot, "f").entry().layout(0);
  h_.Write(layout, 3, 3000);
  ASSERT_TRUE(h_.replicas(1).Mutate(ChunkId(layout.chunk()), Epoch(layout.epoch()), 4, std::nullopt, 4000).ok());
  h_.server(2).copies_slowly = h_.server(3).copies_slowly = true;
  h_.server(3).mute = true;  // so that the first one is among those who decide
  a_->Disconnect();
  const auto copies = [&] {
    const std::vector<proto::Command>& commands = h_.server(2).commands;
    return !commands.empty() && commands.back().chunks(0).has_sync();
  };
  for (int i = 0; i < 300 && !copies(); ++i) h_.Advance(100);
  ASSERT_TRUE(copies());

  h_.StopServer(1);
  for (uint32_t index : {2, 3}) {
    h_.server(index).copies_slowly = false;
    h_.server(index).AnswerHeld();
  }
  h_.Advance(10'000);
  EXPECT_EQ(Record(layout.chunk()).state(), proto::CHUNK_SEALED);
  EXPECT_EQ(Record(layout.chunk()).sealed().seq(), 3u);
}

// Seed 1001704, focus 12. What becomes of the chunk is in tests/cluster/power_cut_test.cc: these replicas know no amnesia.
TEST_F(SimulatorFindingsTest, ASealThatNobodyHasIsRecoveredOnlyIfNoBetterCopyCanTurnUp) {
  enum class Third { kAway, kNewDisk, kDiskMissing, kBack };
  for (const Third third : {Third::kAway, Third::kNewDisk, Third::kDiskMissing, Third::kBack}) {
    Harness h;
    for (uint32_t i = 1; i <= 3; ++i) h.StartServer(i);
    const auto client = h.NewClient();
    client->Hello();
    const auto [inode, layout] = h.SealedFile(*client, "f");
    const ChunkId chunk(layout.chunk());
    for (uint32_t i = 1; i <= 3; ++i) {
      h.StopServer(i);
      h.replicas(i).all().clear();
    }
    h.on_register = [third](uint32_t index, proto::Register* request) {
      proto::DiskInfo* disk = request->mutable_disks(0);
      disk->set_amnesic(true);
      if (index != 3 || third == Third::kBack) return;
      disk->set_disk_uuid(Uuid{7, 7}.ToString());
      if (third == Third::kDiskMissing) disk->set_path("/another");
    };
    for (uint32_t i = 1; i <= (third == Third::kAway ? 2u : 3u); ++i) h.StartServer(i);
    if (third == Third::kNewDisk) {  // opened and never begun, its epoch is above the loss of the disk
      const proto::Reply opened = client->Wait(client->SendLease(inode, proto::LEASE_WRITE));
      ASSERT_EQ(CodeOf(client->Wait(client->SendAnnounce(inode, opened.leases(0).number()))), StatusCode::kOk);
      proto::Request request;
      proto::InodeCommit* commit = request.mutable_write_back()->add_commits();
      commit->set_inode(inode);
      commit->set_lease(opened.leases(0).number());
      proto::ChunkSeal* unused = commit->add_seals();
      unused->set_chunk(chunk.value());
      unused->set_never_begun(true);
      ASSERT_EQ(CodeOf(client->Call(std::move(request))), StatusCode::kOk);
    }
    h.Advance(30'000);
    const bool fenced = h.replicas(1).Find(chunk) != nullptr;
    EXPECT_EQ(fenced, third == Third::kBack) << static_cast<int>(third);
  }
}

// All members were started on an older copy of their directories.
TEST_F(SimulatorFindingsTest, AChunkThatWaitsAsDamagedIsWholeWhenItsMembersBringItBack) {
  const uint64_t chunk = h_.SealedFile(*a_, "f").second.chunk();
  std::map<ChunkId, FakeReplicas::Replica> copies[4];
  const auto swap_directories = [&] {
    for (uint32_t i = 1; i <= 3; ++i) {
      h_.StopServer(i);
      h_.replicas(i).all().swap(copies[i]);
    }
    StartServers();
    h_.Advance(30'000);
  };
  swap_directories();
  ASSERT_EQ(Record(chunk).state(), proto::CHUNK_DAMAGED) << "nobody lost power";
  const uint64_t seq = Record(chunk).sealed().seq();
  swap_directories();
  EXPECT_EQ(Record(chunk).state(), proto::CHUNK_SEALED);
  EXPECT_EQ(Record(chunk).sealed().seq(), seq);
}

// Seed 302523. The answer to the lowering is lost with the master, so a claims the write lease and repeats its request.
TEST_F(SimulatorFindingsTest, ALoweredLeaseThatCameBackIsNotRaisedBesideAReader) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  proto::Request lower = WriteAndSeal(created, proto::LEASE_READ);
  lower.set_number(a_->next_number++);
  ASSERT_EQ(CodeOf(a_->Call(lower)), StatusCode::kOk);
  const proto::Reply read = b_->Wait(b_->SendLease(inode, proto::LEASE_READ));
  ASSERT_EQ(read.leases_size(), 1);
  h_.RestartMaster();
  StartServers();
  auto a = Resume(*a_, {created.leases(0)});
  auto b = Resume(*b_, {read.leases(0)});
  ASSERT_EQ(CodeOf(a->Call(lower)), StatusCode::kOk);
  const uint64_t writes = a->SendLease(inode, proto::LEASE_WRITE, 0, 1);
  h_.Advance(500);
  EXPECT_FALSE(a->HasReply(writes)) << "b still reads from its cache";
  ASSERT_FALSE(b->recalls.empty());
  b->AnswerRecall(b->recalls[0]);
  EXPECT_EQ(CodeOf(a->Wait(writes)), StatusCode::kOk);
}

// Seed 706785.
TEST_F(SimulatorFindingsTest, WhoComesBackJustAfterTheGracePeriodHasEnded) {
  const proto::Lease cached = a_->Lookup(kRoot, "f").leases(0);
  h_.RestartMaster();
  auto b = Resume(*b_);
  AdvanceToJustAfterTheTermOf(*a_);
  ASSERT_EQ(CodeOf(b->Create(kRoot, "f", false)), StatusCode::kOk);
  auto a = Resume(*a_, {cached});
  ASSERT_TRUE(a->hello);
  EXPECT_EQ(FromProto(a->hello->status()).code(), StatusCode::kSessionUnknown) << "it believes that there is no f";
}

// The same without a restart, where only the Hello itself makes the master look.
TEST_F(SimulatorFindingsTest, WhoComesBackJustAfterItsTermHasEnded) {
  a_->Disconnect();
  AdvanceToJustAfterTheTermOf(*a_);
  ASSERT_NE(h_.core().sessions().Find(SessionId(a_->session)), nullptr) << "noticed already: the test misses its moment";
  auto a = Resume(*a_);
  ASSERT_TRUE(a->hello);
  EXPECT_EQ(FromProto(a->hello->status()).code(), StatusCode::kSessionUnknown);
}

// Seed 72678. Read leases are not on record: only the grace period protects those of a session that a loss of power would bring back.
TEST_F(SimulatorFindingsTest, GraceLastsUntilTheEndOfAMissingSessionIsOnDisk) {
  const uint64_t inode = h_.SealedFile(*a_, "f").first;
  ASSERT_EQ(CodeOf(a_->Wait(a_->SendLease(inode, proto::LEASE_READ))), StatusCode::kOk);
  h_.RestartMaster();
  StartServers();
  auto b = Resume(*b_);
  h_.publish_durable = false;
  const uint64_t writes = b->SendLease(inode, proto::LEASE_WRITE, 0, 1);
  h_.Advance(12'000);
  ASSERT_EQ(h_.core().sessions().Find(SessionId(a_->session)), nullptr);
  EXPECT_FALSE(b->HasReply(writes));
  h_.publish_durable = true;
  EXPECT_EQ(CodeOf(b->Wait(writes)), StatusCode::kOk);
}

// Seed 6353. The master that lost power had its log whole again before it crashed, but its answer never reached b.
TEST_F(SimulatorFindingsTest, AMasterThatLostNothingTellsOfALossThatAClientMissed) {
  const uint64_t heard = h_.core().incarnation();
  h_.KeepDisk();
  h_.LosePower();
  Resume(*a_);
  Resume(*b_);
  h_.Advance(500);
  h_.RestartMaster();
  ASSERT_FALSE(h_.core().log().tail_may_be_missing());
  auto message = std::make_shared<proto::ClientMessage>();
  message->mutable_hello()->set_wire_version(wire::kWireVersion);
  message->mutable_hello()->set_session(b_->session);
  message->mutable_hello()->set_incarnation(heard);
  auto b = h_.NewClient();
  h_.core().inbox().Push(SessionMessageEvent{b, std::move(message)});
  h_.Settle();
  ASSERT_TRUE(b->hello);
  EXPECT_TRUE(b->hello->forgot()) << "b keeps in its cache what may never have happened";
}

// Seed 6529. The end of b's session reaches the disk late, in a round in which the audit runs before the log's tail is applied.
TEST_F(SimulatorFindingsTest, CopiesWithoutARecordStayUntilTheTailIsApplied) {
  h_.KeepDisk();
  const uint64_t chunk = h_.SealedFile(*a_, "f").second.chunk();
  h_.LosePower();
  StartServers();
  auto a = Resume(*a_);
  h_.publish_durable = false;
  h_.Advance(12'000 + h_.core().options().delete_grace_ms);
  ASSERT_FALSE(a->hello);
  h_.publish_durable = true;
  h_.SyncLog();
  h_.clock().Advance(200 * kNanosPerMilli);
  h_.Settle();
  ASSERT_TRUE(a->hello);
  h_.Advance(1'000);
  EXPECT_EQ(Record(chunk).state(), proto::CHUNK_SEALED);
  for (uint32_t i = 1; i <= 3; ++i) EXPECT_TRUE(h_.replicas(i).erased.empty()) << i;
}

// Seeds 191 and 1293. a brings its seal back; b, who wrote behind it, is gone.
TEST_F(SimulatorFindingsTest, WhatLiesBehindASealIsFoundWithoutAReader) {
  const proto::Reply created = a_->Create(kRoot, "f");
  h_.KeepDisk();
  ASSERT_EQ(CodeOf(a_->Call(WriteAndSeal(created, proto::LEASE_NONE))), StatusCode::kOk);
  const proto::Reply opened = b_->Wait(b_->SendLease(created.entry().attr().inode(), proto::LEASE_WRITE, 0, 1));
  ASSERT_EQ(opened.layout().chunks_size(), 1);
  const proto::ChunkLayout& layout = opened.layout().chunks(0);
  h_.Write(layout, 2, 4000);
  h_.LosePower();
  StartServers();
  Resume(*a_);
  h_.Advance(15'000);
  EXPECT_EQ(Record(layout.chunk()).sealed().seq(), layout.base().seq() + 2);
}

// Seeds 98 and 813. A delete is told to members only, and the target of the copy is none yet.
TEST_F(SimulatorFindingsTest, ACopyThatWasUnderWayWhenItsFileWasDeletedIsErased) {
  const ChunkId chunk(h_.SealedFile(*a_, "f").second.chunk());
  FakeServer& target = h_.StartServer(4);
  target.mute = true;
  h_.StopServer(3);
  for (int i = 0; i < 600 && target.commands.empty(); ++i) h_.Advance(100);
  ASSERT_EQ(CodeOf(a_->Unlink(kRoot, "f")), StatusCode::kOk);
  target.AnswerHeld();
  ASSERT_EQ(target.replicas().syncs, 1u);
  h_.StartServer(3);
  h_.Advance(30'000);
  EXPECT_EQ(target.replicas().Find(chunk), nullptr);
}

}  // namespace
}  // namespace cairn::master
