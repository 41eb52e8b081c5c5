// A restarted master and the leases of its sessions, with clients and chunkservers in memory.
#include <gtest/gtest.h>

#include "master/repair/repair_manager.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

using CoreRestartsTest = CoreFixture;

TEST_F(CoreRestartsTest, AfterARestartSessionsComeBackWithTheirLeases) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  const proto::ChunkLayout layout = created.entry().layout(0);
  const uint64_t lease = created.leases(0).number();
  ASSERT_EQ(b_->Lookup(kRoot, "nothing").leases_size(), 1);
  const uint64_t b_dir_lease =
      h_.core().leases().Find(InodeId(kRoot), SessionId(b_->session))->number.value();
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
  const proto::HelloReply hello = a->Hello(a_session, {claim});
  EXPECT_EQ(hello.status().code(), 0u);
  EXPECT_EQ(hello.rejected_claims_size(), 0);
  EXPECT_GT(hello.grace_left_ms(), 0u);
  // The holder goes on at once; others' changes wait for the session that is still missing.
  h_.Write(layout, 2, 100);
  proto::Request write_back;
  *write_back.mutable_write_back()->add_commits() =
      h_.SealCommit(inode, lease, layout, 2, 100, proto::LEASE_WRITE);
  EXPECT_EQ(CodeOf(a->Call(write_back)), StatusCode::kOk);
  proto::Request mkdir;
  mkdir.mutable_mkdir()->set_parent(kRoot);
  mkdir.mutable_mkdir()->set_name("d");
  mkdir.mutable_mkdir()->set_mode(0755);
  const uint64_t waiting = a->Send(mkdir);
  h_.Advance(1000);
  EXPECT_FALSE(a->HasReply(waiting));

  auto b = h_.NewClient();
  proto::LeaseClaim directory;
  directory.set_inode(kRoot);
  directory.set_mode(proto::LEASE_READ);
  directory.set_number(b_dir_lease);
  const proto::HelloReply back = b->Hello(b_session, {directory});
  EXPECT_EQ(back.grace_left_ms(), 0u) << "everybody is back: the grace period is over";
  EXPECT_EQ(back.rejected_claims_size(), 0);
  EXPECT_EQ(CodeOf(a->Wait(waiting)), StatusCode::kOk);
  ASSERT_EQ(b->recalls.size(), 1u) << "its lease on the directory was honoured";
}

TEST_F(CoreRestartsTest, ALongerLeaseTermOfAnEarlierMasterIsWaitedOut) {
  const int64_t long_ms = h_.next_options().session_lease_ms;
  int64_t started_ns = 0;
  const auto restart = [&] {
    h_.RestartMaster();
    started_ns = h_.core().now();
    const int64_t grace_ns = h_.core().sessions().GraceLeft(started_ns);
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
    return grace_ns / kNanosPerMilli;
  };
  h_.next_options().session_lease_ms = long_ms / 4;
  ASSERT_GT(restart(), long_ms);
  h_.Advance(long_ms / 2);
  ASSERT_GT(restart(), long_ms) << "also by the master after the next";

  h_.NewClient()->Hello(a_->session);
  EXPECT_GT(h_.core().sessions().Find(SessionId(a_->session))->expires_ns, started_ns + long_ms * kNanosPerMilli)
      << "the answer with the shorter term may not arrive";

  h_.Advance(2 * long_ms);
  h_.NewClient()->Hello();
  const int64_t grace_ms = restart();
  EXPECT_GT(grace_ms, long_ms / 4);
  EXPECT_LT(grace_ms, long_ms / 2) << "the longer term has run out";
}

TEST_F(CoreRestartsTest, AClientsNameThatEndsInsideACharacterIsNoReasonNotToStart) {
  std::vector<std::shared_ptr<FakeClient>> clients;
  for (const std::string start : {"", "x"}) {  // one of the two is cut inside a character, wherever the limit is
    clients.push_back(h_.NewClient());
    clients.back()->client_name = start;
    for (int i = 0; i < 2'000; ++i) clients.back()->client_name += "\u00e4";
    clients.back()->Hello();
  }
  clients.push_back(h_.NewClient());
  clients.back()->client_name = "\xff\xfe";
  clients.back()->Hello();
  h_.RestartMaster();
  for (const auto& client : clients) EXPECT_EQ(client->Hello(client->session).session(), client->session);
}

// Found by the simulator of the whole service: the client had flushed, sealed and given the lease back, but its answer met no
// master. Granted again under the same number, its next writes repeated the numbers of those before, and replicas confirmed
// them as duplicates without storing them.
TEST_F(CoreRestartsTest, AfterARestartAWriteLeaseThatItsHolderDoesNotClaimIsAskedBackBeforeItIsGrantedAgain) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  const proto::ChunkLayout layout = created.entry().layout(0);
  const uint64_t lease = created.leases(0).number();
  const uint64_t session = a_->session;
  b_->Goodbye();
  h_.Write(layout, 3, 300);
  const proto::InodeCommit given_back = h_.SealCommit(inode, lease, layout, 3, 300, proto::LEASE_NONE);
  h_.RestartMaster();
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  auto a = h_.NewClient();
  a->next_number = 100;
  a->answer_recalls = false;
  a->Hello(session);
  const uint64_t wants = a->SendLease(inode, proto::LEASE_WRITE, 0, 1);
  h_.Advance(500);
  EXPECT_FALSE(a->HasReply(wants)) << "the lease that was given back must not come again";
  ASSERT_EQ(a->recalls.size(), 1u);
  EXPECT_EQ(a->recalls[0].number(), lease);
  a->AnswerRecall(a->recalls[0], &given_back);
  const proto::Reply again = a->Wait(wants);
  ASSERT_EQ(CodeOf(again), StatusCode::kOk) << again.status().message();
  EXPECT_GT(again.leases(0).number(), lease);
  EXPECT_EQ(again.layout().chunks(0).base().seq(), 3u) << "on what was sealed";
  EXPECT_EQ(again.layout().attr().size(), 300u);
}

TEST_F(CoreRestartsTest, AfterARestartALoweredWriteLeaseIsAskedForItsSealBeforeItIsRaisedAgain) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  const proto::ChunkLayout layout = created.entry().layout(0);
  const uint64_t lease = created.leases(0).number();
  const uint64_t session = a_->session;
  b_->Goodbye();
  h_.Write(layout, 2, 200);
  const proto::InodeCommit lowered = h_.SealCommit(inode, lease, layout, 2, 200, proto::LEASE_READ);
  h_.RestartMaster();
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  auto a = h_.NewClient();
  a->next_number = 100;
  a->answer_recalls = false;
  proto::LeaseClaim claim;
  claim.set_inode(inode);
  claim.set_mode(proto::LEASE_READ);
  claim.set_number(lease);
  a->Hello(session, {claim});
  ASSERT_EQ(a->recalls.size(), 1u);
  EXPECT_EQ(a->recalls[0].keep(), proto::LEASE_READ);
  a->AnswerRecall(a->recalls[0], &lowered);
  const proto::Reply again = a->Wait(a->SendLease(inode, proto::LEASE_WRITE, 0, 1));
  ASSERT_EQ(CodeOf(again), StatusCode::kOk) << again.status().message();
  EXPECT_GT(again.leases(0).number(), lease);
  EXPECT_EQ(again.layout().chunks(0).base().seq(), 2u);
}

TEST_F(CoreRestartsTest, ARepeatedWriteBackEndsTheLeaseThatItsSenderClaimedMeanwhile) {
  const proto::Reply created = a_->Create(kRoot, "f");
  proto::LeaseClaim claim;
  claim.set_inode(created.entry().attr().inode());
  claim.set_mode(proto::LEASE_WRITE);
  claim.set_number(created.leases(0).number());
  b_->Goodbye();
  h_.Write(created.entry().layout(0), 2, 200);
  proto::Request lower;
  *lower.mutable_write_back()->add_commits() =
      h_.SealCommit(claim.inode(), claim.number(), created.entry().layout(0), 2, 200, proto::LEASE_READ);
  const uint64_t unanswered = a_->next_number;
  ASSERT_EQ(CodeOf(a_->Call(lower)), StatusCode::kOk);
  h_.RestartMaster();
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  auto a = h_.NewClient();
  a->next_number = unanswered;
  a->Hello(a_->session, {claim});
  ASSERT_EQ(CodeOf(a->Call(lower)), StatusCode::kOk);
  const proto::Reply again = a->Wait(a->SendLease(claim.inode(), proto::LEASE_WRITE, 0, 1));
  ASSERT_EQ(CodeOf(again), StatusCode::kOk) << again.status().message();
  EXPECT_GT(again.leases(0).number(), claim.number()) << "a client ignores a lease that it has lowered";
}

TEST_F(CoreRestartsTest, AfterARestartTheMissingWriterIsRecoveredAtTheEndOfGrace) {
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  h_.Write(created.entry().layout(0), 2, 1234);
  const uint64_t b_session = b_->session;
  h_.RestartMaster();
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  auto b = h_.NewClient();
  b->next_number = 100;
  b->Hello(b_session);
  const uint64_t wants = b->SendLease(inode, proto::LEASE_READ);
  h_.Advance(8'000);
  EXPECT_FALSE(b->HasReply(wants));
  h_.Advance(4'000);
  const proto::Reply reply = b->Wait(wants);
  ASSERT_EQ(CodeOf(reply), StatusCode::kOk) << reply.status().message();
  EXPECT_EQ(reply.layout().attr().size(), 1234u);
  auto late = h_.NewClient();
  EXPECT_EQ(late->Hello(a_->session).status().code(), static_cast<uint32_t>(StatusCode::kSessionUnknown));
}

}  // namespace
}  // namespace cairn::master
