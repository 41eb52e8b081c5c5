// Vanished clients, lost and returning chunkservers, with clients and chunkservers in memory.
#include <gtest/gtest.h>

#include "common/features.h"
#include "master/repair/repair_manager.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

using CoreFailuresTest = CoreFixture;

TEST_F(CoreFailuresTest, AVanishedWritersChunksAreRecoveredAtTheHighestStamp) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  const proto::ChunkLayout layout = created.entry().layout(0);
  h_.Write(layout, 4, 9000, {layout.members(0), layout.members(1)});
  h_.Write(layout, 2, 5000, {layout.members(2)});  // behind
  a_->Disconnect();
  const uint64_t wants = b_->SendLease(inode, proto::LEASE_READ, 0, 1);
  h_.Advance(9'000);
  EXPECT_FALSE(b_->HasReply(wants)) << "the writer may still be there";
  h_.Advance(3'000);
  const proto::Reply lease = b_->Wait(wants);
  ASSERT_EQ(CodeOf(lease), StatusCode::kOk) << lease.status().message();
  EXPECT_EQ(lease.layout().attr().size(), 9000u);
  const proto::ChunkRecord record = Record(layout.chunk());
  EXPECT_EQ(record.state(), proto::CHUNK_SEALED);
  EXPECT_EQ(record.sealed().seq(), 4u);
  EXPECT_GT(record.sealed().epoch(), layout.epoch()) << "the old writer is fenced";
  EXPECT_GE(record.carriers_size(), 2);
  const Status late = h_.replicas(h_.IndexOf(layout.members(0)))
                          .Mutate(ChunkId(layout.chunk()), Epoch(layout.epoch()), 5, {}, 9999);
  EXPECT_FALSE(late.ok());
}

// Found by the simulator (--service --focus 5 --seed 20049 of the first version with files of several chunks): the end of the recovery took the
// read lease for the write lease of the same number, and the next writer was not kept waiting for it.
TEST_F(CoreFailuresTest, WhatAWriterKeptToReadIsWaitedForWhenItsChunksWereRecovered) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  h_.Write(created.entry().layout(0), 3, 3000);
  a_->answer_recalls = false;
  const uint64_t reads = b_->SendLease(inode, proto::LEASE_READ);
  ASSERT_EQ(a_->recalls.size(), 1u);
  proto::InodeCommit unresolved;  // without a seal of what it wrote
  unresolved.set_inode(inode);
  unresolved.set_lease(created.leases(0).number());
  unresolved.set_keep(proto::LEASE_READ);
  a_->AnswerRecall(a_->recalls[0], &unresolved);
  h_.Advance(500);
  ASSERT_EQ(CodeOf(b_->Wait(reads)), StatusCode::kOk);
  ASSERT_EQ(a_->recalls.size(), 2u) << "it does not know what became of its writes";
  const uint64_t writes = b_->SendLease(inode, proto::LEASE_WRITE, 0, 1);
  h_.Advance(500);
  EXPECT_FALSE(b_->HasReply(writes)) << "a reader was not waited for";
  a_->AnswerRecall(a_->recalls[1]);
  EXPECT_EQ(CodeOf(b_->Wait(writes)), StatusCode::kOk);
}

TEST_F(CoreFailuresTest, AnAnnouncedChunkThatWasNeverBegunIsDropped) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t chunk = created.entry().layout(0).chunk();
  a_->Disconnect();
  h_.Advance(12'000);
  EXPECT_FALSE(ChunkRecordOf(h_.core().txn(), ChunkId(chunk)));
  h_.Advance(1'000 + h_.core().options().delete_grace_ms);  // what belongs to no file is erased by now
  EXPECT_TRUE(h_.replicas(1).Find(ChunkId(chunk))) << "its promise keeps out what the writer may still send";
  EXPECT_EQ(b_->Lookup(kRoot, "f").entry().attr().size(), 0u);
}

TEST_F(CoreFailuresTest, RecoveryWithoutAQuorumWaitsAndSaysWhyThenGoesOnByItself) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  const proto::ChunkLayout layout = created.entry().layout(0);
  h_.Write(layout, 3, 3000);
  const uint32_t one = h_.IndexOf(layout.members(0));
  const uint32_t two = h_.IndexOf(layout.members(1));
  h_.StopServer(one);
  h_.StopServer(two);
  a_->Disconnect();
  h_.Advance(12'000);
  const uint64_t wants = b_->SendLease(inode, proto::LEASE_READ);
  h_.Advance(10'500);
  const proto::Reply refused = b_->Wait(wants);
  EXPECT_EQ(CodeOf(refused), StatusCode::kNoQuorum);
  EXPECT_NE(refused.status().message().find("cs" + std::to_string(layout.members(0))), std::string::npos)
      << refused.status().message();
  h_.StartServer(one);
  h_.Advance(3'000);
  const proto::Reply lease = b_->Wait(b_->SendLease(inode, proto::LEASE_READ));
  EXPECT_EQ(CodeOf(lease), StatusCode::kOk) << lease.status().message();
  EXPECT_EQ(lease.layout().attr().size(), 3000u);
}

TEST_F(CoreFailuresTest, ASessionThatIgnoresARecallLosesItsLeasesOnceItsTermIsOver) {
  const proto::Reply created = a_->Create(kRoot, "f");
  a_->answer_recalls = false;
  const uint64_t stat = b_->SendGetAttr(created.entry().attr().inode(), false);
  h_.Advance(9'000);
  EXPECT_FALSE(b_->HasReply(stat));
  h_.Advance(15'000);
  // The recall is overdue since a moment ago, but the last renewal that was answered is younger than a lease:
  // what is cached under it may still be shown.
  EXPECT_FALSE(b_->HasReply(stat));
  EXPECT_FALSE(a_->closed.has_value());
  EXPECT_EQ(h_.NewClient()->Hello(a_->session).status().code(),
            static_cast<uint32_t>(StatusCode::kSessionUnknown))
      << "a new stream is no way to go on with it";
  h_.Advance(8'000);
  EXPECT_TRUE(b_->HasReply(stat));
  EXPECT_TRUE(a_->closed.has_value());
}

TEST_F(CoreFailuresTest, AWriterBelowTheQuorumGetsANewConfiguration) {
  h_.StartServer(4);
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  const proto::ChunkLayout layout = created.entry().layout(0);
  h_.Write(layout, 3, 3000);
  h_.StopServer(h_.IndexOf(layout.members(0)));
  proto::Request trouble;
  trouble.mutable_chunk_trouble()->set_inode(inode);
  trouble.mutable_chunk_trouble()->set_chunk(layout.chunk());
  trouble.mutable_chunk_trouble()->set_epoch(layout.epoch());
  trouble.mutable_chunk_trouble()->set_need_replacement(true);
  const proto::Reply reply = a_->Call(trouble);
  ASSERT_EQ(CodeOf(reply), StatusCode::kOk) << reply.status().message();
  ASSERT_EQ(reply.layout().chunks_size(), 1);
  const proto::ChunkLayout& next = reply.layout().chunks(0);
  EXPECT_GT(next.epoch(), layout.epoch());
  EXPECT_EQ(next.base().seq(), 3u);
  EXPECT_EQ(next.members_size(), 3);
  EXPECT_EQ(std::count(next.members().begin(), next.members().end(), layout.members(0)), 0);
  // The writer goes on under the new epoch on the members that hold the base.
  int at_base = 0;
  for (uint32_t member : next.members()) {
    const auto* replica = h_.replicas(h_.IndexOf(member)).Find(ChunkId(layout.chunk()));
    if (replica != nullptr && replica->state.accepted == Stamp{Epoch(next.epoch()), 3}) ++at_base;
  }
  EXPECT_GE(at_base, 2);
  // Also whoever did not ask hears of it.
  ASSERT_EQ(a_->reconfigured.size(), 1u);
  EXPECT_EQ(a_->reconfigured[0].inode(), inode);
  EXPECT_EQ(a_->reconfigured[0].layout().epoch(), next.epoch());
}

// Found by the simulator: the master's power took the activation back, its writer sealed what the record did not know, and was given the same
// epoch again.
TEST_F(CoreFailuresTest, NobodyWritesInAConfigurationThatIsNotOnTheMastersDisk) {
  h_.StartServer(4);
  const auto [inode, layout] = h_.SealedFile(*a_, "f", 3000);
  h_.Advance(3'000);
  h_.publish_durable = false;
  h_.StopServer(h_.IndexOf(layout.members(0)));
  for (int i = 0; i < 600 && h_.core().parts().reconfigurations.activations().empty(); ++i) h_.Advance(100);
  ASSERT_TRUE(h_.core().parts().reconfigurations.activations().contains(InodeId(inode)));
  const uint64_t lease = b_->SendLease(inode, proto::LEASE_WRITE, 0, 1);
  h_.Advance(500);
  EXPECT_FALSE(b_->HasReply(lease));
  h_.publish_durable = true;
  h_.Advance(500);
  const proto::Reply granted = b_->Wait(lease);
  ASSERT_EQ(granted.layout().chunks_size(), 1);
  EXPECT_GT(granted.layout().chunks(0).base().epoch(), layout.epoch());
  EXPECT_TRUE(h_.core().parts().reconfigurations.activations().empty());
}

TEST_F(CoreFailuresTest, AWriterWhoCannotBeHelpedIsToldWhoIsMissing) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const proto::ChunkLayout layout = created.entry().layout(0);
  h_.Write(layout, 3, 3000);
  h_.StopServer(h_.IndexOf(layout.members(0)));
  h_.StopServer(h_.IndexOf(layout.members(1)));
  proto::Request trouble;
  trouble.mutable_chunk_trouble()->set_inode(created.entry().attr().inode());
  trouble.mutable_chunk_trouble()->set_chunk(layout.chunk());
  trouble.mutable_chunk_trouble()->set_epoch(layout.epoch());
  trouble.mutable_chunk_trouble()->set_need_replacement(true);
  const uint64_t number = a_->Send(trouble);
  h_.Advance(9'500);
  EXPECT_FALSE(a_->HasReply(number));
  h_.Advance(1'000);
  const proto::Reply reply = a_->Wait(number);
  EXPECT_EQ(CodeOf(reply), StatusCode::kNoQuorum);
  for (int i : {0, 1}) {
    EXPECT_NE(reply.status().message().find("cs" + std::to_string(layout.members(i)) + " down since"),
              std::string::npos)
        << reply.status().message();
  }
}

// Its program was killed before the answer; the client has cut the file, and went on with what others wrote to it.
TEST_F(CoreFailuresTest, WhatIsToldBehindATruncationWaitsForIt) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  const proto::ChunkLayout layout = created.entry().layout(0);
  const uint64_t lease = created.leases(0).number();
  const uint64_t a_session = a_->session;
  const uint64_t b_session = b_->session;
  h_.RestartMaster();
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  auto a = h_.NewClient();
  a->next_number = 100;
  proto::LeaseClaim claim;
  claim.set_inode(inode);
  claim.set_mode(proto::LEASE_WRITE);
  claim.set_number(lease);
  a->Hello(a_session, {claim});
  proto::Request truncate;
  truncate.mutable_set_attr()->set_inode(inode);
  truncate.mutable_set_attr()->set_size(10);
  const uint64_t truncated = a->Send(truncate);
  ASSERT_FALSE(a->HasReply(truncated)) << "the other session may hold something of the file";
  h_.Write(layout, 2, 100);
  proto::Request write_back;
  *write_back.mutable_write_back()->add_commits() = h_.SealCommit(inode, lease, layout, 2, 100, proto::LEASE_WRITE);
  const uint64_t told = a->Send(write_back);
  const uint64_t announced = a->SendAnnounce(inode, lease);
  EXPECT_FALSE(a->HasReply(told));
  EXPECT_FALSE(a->HasReply(announced));
  h_.NewClient()->Hello(b_session);
  h_.Advance(1000);
  EXPECT_EQ(CodeOf(a->Wait(truncated)), StatusCode::kOk);
  EXPECT_EQ(CodeOf(a->Wait(told)), StatusCode::kOk);
  EXPECT_EQ(CodeOf(a->Wait(announced)), StatusCode::kOk);
  EXPECT_EQ(a->GetAttr(inode).entry().attr().size(), 100u);
}

TEST_F(CoreFailuresTest, WhatIsGivenBackBehindATruncationWaitsForIt) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  const proto::ChunkLayout layout = created.entry().layout(0);
  const uint64_t a_session = a_->session;
  const uint64_t b_session = b_->session;
  h_.RestartMaster();
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  auto a = h_.NewClient();
  a->next_number = 100;
  proto::LeaseClaim claim;
  claim.set_inode(inode);
  claim.set_mode(proto::LEASE_WRITE);
  claim.set_number(created.leases(0).number());
  a->Hello(a_session, {claim});
  proto::Request truncate;
  truncate.mutable_set_attr()->set_inode(inode);
  truncate.mutable_set_attr()->set_size(10);
  const uint64_t truncated = a->Send(truncate);
  ASSERT_FALSE(a->HasReply(truncated)) << "the other session may hold something of the file";
  h_.Write(layout, 2, 100);
  proto::RecallItem recall;  // of the master before
  recall.set_inode(inode);
  recall.set_number(claim.number());
  const proto::InodeCommit commit = h_.SealCommit(inode, claim.number(), layout, 2, 100, proto::LEASE_NONE);
  a->AnswerRecall(recall, &commit);
  h_.NewClient()->Hello(b_session);
  h_.Advance(1000);
  EXPECT_EQ(CodeOf(a->Wait(truncated)), StatusCode::kOk);
  EXPECT_EQ(a->GetAttr(inode).entry().attr().size(), 100u);
}

// Found by the simulator of the whole service: the report of a server that had been down came while the others had not
// answered yet, and was forgotten with their answers. Its copy stayed until it registered again.
TEST_F(CoreFailuresTest, ADeletedChunkIsErasedAlsoFromAServerThatComesBackWhileOthersAreBeingErased) {
  const auto [inode, layout] = h_.SealedFile(*a_, "f");
  const ChunkId chunk(layout.chunk());
  ASSERT_EQ(CodeOf(a_->Unlink(kRoot, "f")), StatusCode::kOk);
  h_.server(1).mute = true;
  h_.StopServer(3);
  h_.Advance(2'500);
  EXPECT_EQ(h_.replicas(2).Find(chunk), nullptr);
  h_.StartServer(3);
  EXPECT_NE(h_.replicas(3).Find(chunk), nullptr);
  h_.server(1).AnswerHeld();
  h_.Advance(6'000);
  EXPECT_EQ(h_.replicas(3).Find(chunk), nullptr);
  EXPECT_FALSE(ChunkRecordOf(h_.core().txn(), chunk));
}

TEST_F(CoreFailuresTest, AServerThatWasAwayIsBroughtUpToDate) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const proto::ChunkLayout layout = created.entry().layout(0);
  const uint32_t away = layout.members(2);
  h_.StopServer(h_.IndexOf(away));
  const std::vector<uint32_t> two = {layout.members(0), layout.members(1)};
  h_.Write(layout, 3, 3000, two);
  proto::Request write_back;
  *write_back.mutable_write_back()->add_commits() = h_.SealCommit(
      created.entry().attr().inode(), created.leases(0).number(), layout, 3, 3000, proto::LEASE_NONE, two);
  ASSERT_EQ(CodeOf(a_->Call(write_back)), StatusCode::kOk);
  h_.Advance(1'000);
  EXPECT_EQ(h_.core().repair().counters().below_policy, 1u);
  h_.StartServer(h_.IndexOf(away));
  h_.Advance(2'000);
  EXPECT_EQ(Record(layout.chunk()).carriers_size(), 3);
  EXPECT_EQ(Record(layout.chunk()).epoch(), layout.epoch()) << "the same members: no new configuration";
  EXPECT_EQ(h_.replicas(h_.IndexOf(away)).syncs, 1u);
  EXPECT_EQ(h_.core().repair().counters().below_policy, 0u);
}

TEST_F(CoreFailuresTest, ARepairThatWasOvertakenByAWriterKeepsItOutTheNextTime) {
  proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  proto::ChunkLayout layout = created.entry().layout(0);
  const std::vector<uint32_t> two = {layout.members(0), layout.members(1)};
  FakeServer& behind = h_.server(h_.IndexOf(layout.members(2)));
  behind.mute = true;
  const auto seal = [&](FakeClient& client, uint64_t lease, uint64_t count) {
    h_.Write(layout, count, 1000, two);
    proto::Request request;
    *request.mutable_write_back()->add_commits() =
        h_.SealCommit(inode, lease, layout, count, 1000, proto::LEASE_NONE, two);
    EXPECT_EQ(CodeOf(client.Call(request)), StatusCode::kOk);
  };
  seal(*a_, created.leases(0).number(), 3);
  h_.Advance(200);  // the repair is under way
  ASSERT_TRUE(h_.core().repair().Busy(ChunkId(layout.chunk())));

  // Another client writes to it meanwhile: the copy is of a stamp that nobody has any more.
  const proto::Reply lease = b_->Wait(b_->SendLease(inode, proto::LEASE_WRITE));
  ASSERT_EQ(CodeOf(lease), StatusCode::kOk) << lease.status().message();
  const proto::Reply opened = b_->Wait(b_->SendAnnounce(inode, lease.leases(0).number()));
  ASSERT_EQ(opened.layout().chunks_size(), 1) << opened.status().message();
  layout = opened.layout().chunks(0);
  h_.Write(layout, 1, 1000, two);
  behind.AnswerHeld();
  h_.Settle();
  behind.mute = true;
  proto::Request request;
  *request.mutable_write_back()->add_commits() =
      h_.SealCommit(inode, lease.leases(0).number(), layout, 1, 1000, proto::LEASE_NONE, two);
  ASSERT_EQ(CodeOf(b_->Call(request)), StatusCode::kOk);
  h_.Advance(1'500);
  ASSERT_TRUE(h_.core().repair().Busy(ChunkId(layout.chunk())));

  // Who would open it now waits until the copy is there.
  const uint64_t wants = a_->SendLease(inode, proto::LEASE_WRITE);
  EXPECT_FALSE(a_->HasReply(wants));
  behind.AnswerHeld();
  EXPECT_EQ(CodeOf(a_->Wait(wants)), StatusCode::kOk);
  EXPECT_EQ(Record(layout.chunk()).carriers_size(), 3);
}

TEST_F(CoreFailuresTest, ADiskThatRefusesCopiesIsNotAskedAgainAndAgain) {
  proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  proto::ChunkLayout layout = created.entry().layout(0);
  const std::vector<uint32_t> two = {layout.members(0), layout.members(1)};
  FakeReplicas& behind = h_.replicas(h_.IndexOf(layout.members(2)));
  behind.refuse_syncs = Status(StatusCode::kNoSpace, "disk /d is full");
  // A file that is written all the time: sealed with two copies, opened again, every second.
  uint64_t lease = created.leases(0).number();
  for (int second = 0; second < 60; ++second) {
    h_.Write(layout, 1, 1000, two);
    proto::Request request;
    *request.mutable_write_back()->add_commits() =
        h_.SealCommit(inode, lease, layout, 1, 1000, proto::LEASE_NONE, two);
    ASSERT_EQ(CodeOf(a_->Call(request)), StatusCode::kOk);
    h_.Advance(500);
    const proto::Reply again = a_->Wait(a_->SendLease(inode, proto::LEASE_WRITE));
    ASSERT_EQ(CodeOf(again), StatusCode::kOk) << again.status().message();
    lease = again.leases(0).number();
    const proto::Reply opened = a_->Wait(a_->SendAnnounce(inode, lease));
    ASSERT_EQ(opened.layout().chunks_size(), 1) << opened.status().message();
    layout = opened.layout().chunks(0);
    h_.Advance(500);
  }
  EXPECT_GE(behind.refused_syncs, 2u) << "it is tried again";
  EXPECT_LE(behind.refused_syncs, 7u) << "after 2, 4, 8, 16, 32 seconds";
  // Another server may have the copy at once.
  h_.StartServer(4);
  h_.Write(layout, 1, 1000, two);
  proto::Request request;
  *request.mutable_write_back()->add_commits() =
      h_.SealCommit(inode, lease, layout, 1, 1000, proto::LEASE_NONE, two);
  ASSERT_EQ(CodeOf(a_->Call(request)), StatusCode::kOk);
  h_.Advance(70'000);
  EXPECT_EQ(Record(layout.chunk()).carriers_size(), 3);
  EXPECT_EQ(h_.ReplicasOf(layout.members(2))->Find(ChunkId(layout.chunk())), nullptr);
}

// After a loss of power of everything a writer begins its chunks anew while the servers are still reporting.
// The question after the report is lost: it is asked again, and the replica is missed all the same.
TEST_F(CoreFailuresTest, AChunkPlacedOnTwoServersIsRaisedToThree) {
  h_.StopServer(3);
  const auto [inode, layout] = h_.SealedFile(*a_, "f");
  ASSERT_EQ(layout.members_size(), 2);
  h_.StartServer(3);
  h_.Advance(4'000);
  EXPECT_EQ(Record(layout.chunk()).members_size(), 3);
  EXPECT_EQ(Record(layout.chunk()).carriers_size(), 3);
}

TEST_F(CoreFailuresTest, StatusSaysWhatIsWrong) {
  proto::StatusResponse healthy;
  h_.core().parts().status_admin.FillStatus(&healthy);
  EXPECT_EQ(healthy.health(), "healthy");
  h_.StopServer(1);
  proto::StatusResponse degraded;
  h_.core().parts().status_admin.FillStatus(&degraded);
  EXPECT_EQ(degraded.health(), "degraded");
  ASSERT_GE(degraded.reasons_size(), 1);
  EXPECT_NE(degraded.reasons(0).find("down since"), std::string::npos);
  h_.StopServer(2);
  proto::StatusResponse unavailable;
  h_.core().parts().status_admin.FillStatus(&unavailable);
  EXPECT_EQ(unavailable.health(), "unavailable");
}

// A server that lost power is told a floor for its promises, which may be above the epoch of a delete that is under way.
TEST_F(CoreFailuresTest, ADeleteBelowAPromiseGoesOnInAHigherEpoch) {
  const auto [inode, layout] = h_.SealedFile(*a_, "f");
  const Epoch promised(h_.core().ids().NextEpoch().value() + 2);
  for (uint32_t i = 1; i <= 2; ++i) h_.replicas(i).all().at(ChunkId(layout.chunk())).state.promised = promised;
  const uint64_t unlink = b_->SendUnlink(kRoot, "f");
  h_.Advance(5'000);
  ASSERT_TRUE(b_->HasReply(unlink));
  EXPECT_EQ(CodeOf(b_->Wait(unlink)), StatusCode::kOk);
  h_.Advance(5'000);
  EXPECT_FALSE(ChunkRecordOf(h_.core().txn(), ChunkId(layout.chunk())));
}

// By a master whose successor began with a copy of its data from before.
TEST_F(CoreFailuresTest, PromisesAboveAllThatWasGivenOutAreOvertaken) {
  const auto promise = [&](uint64_t chunk) {
    const uint64_t above = h_.core().ids().epochs_below().value() + (1ull << 40);
    for (uint32_t i = 1; i <= 3; ++i) h_.replicas(i).all().at(ChunkId(chunk)).state.promised = Epoch(above);
  };
  promise(h_.SealedFile(*a_, "deleted").second.chunk());
  const uint64_t unlink = a_->SendUnlink(kRoot, "deleted");
  h_.Advance(3'000);
  ASSERT_TRUE(a_->HasReply(unlink));
  EXPECT_EQ(CodeOf(a_->Wait(unlink)), StatusCode::kOk);

  const proto::Reply created = b_->Create(kRoot, "recovered");
  h_.Write(created.entry().layout(0), 3, 3000);
  promise(created.entry().layout(0).chunk());
  b_->Disconnect();
  h_.Advance(20'000);
  EXPECT_EQ(Record(created.entry().layout(0).chunk()).state(), proto::CHUNK_SEALED);
}

TEST_F(CoreFailuresTest, StrangersAreNotRegistered) {
  class Stranger final : public ServerChannel {
   public:
    void Send(proto::MasterToChunkserver message) override { last = std::move(message); }
    void Close(const Status& status) override { closed = status; }
    proto::MasterToChunkserver last;
    std::optional<Status> closed;
  };
  auto refused = [&](auto change) {
    auto message = std::make_shared<proto::ChunkserverMessage>();
    proto::Register* request = message->mutable_register_();
    request->set_max_feature_level(kMaxFeatureLevel);
    request->set_wire_version(wire::kWireVersion);
    request->set_server_uuid(Uuid{1, 99}.ToString());
    request->set_data_address("10.0.0.99:9410");
    change(request);
    auto stranger = std::make_shared<Stranger>();
    h_.core().inbox().Push(ServerMessageEvent{stranger, message});
    h_.Settle();
    return stranger->closed ? stranger->closed->code() : StatusCode::kOk;
  };
  EXPECT_EQ(refused([](proto::Register* r) { r->set_wire_version(77); }), StatusCode::kVersionMismatch);
  EXPECT_EQ(refused([](proto::Register* r) { r->set_cluster_id(std::string(32, 'a')); }),
            StatusCode::kWrongCluster);
  EXPECT_EQ(refused([](proto::Register* r) { r->set_server(2); }), StatusCode::kWrongCluster);
  EXPECT_EQ(refused([](proto::Register* r) { r->set_server(7); }), StatusCode::kWrongCluster) << "it does not say of which cluster";
  EXPECT_EQ(refused([&](proto::Register* r) {
              r->set_cluster_id(h_.core().cluster_id());
              r->set_server(UINT32_MAX);
            }),
            StatusCode::kWrongCluster);
  EXPECT_EQ(refused([](proto::Register* r) { r->set_server_uuid("x"); }), StatusCode::kInvalidArgument);
  EXPECT_EQ(refused([](proto::Register* r) {
              r->set_server_uuid(Uuid{1, 1}.ToString());
            }),
            StatusCode::kAlreadyExists);
  EXPECT_EQ(h_.core().servers().all().size(), 3u);
}

}  // namespace
}  // namespace cairn::master
