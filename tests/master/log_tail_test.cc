// Power is lost at the master: the end of its log comes back from the clients that caused it.
#include "master/sessions/log_tail.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <map>

#include "master/control/server_keeper.h"
#include "master/state/chunk_queries.h"
#include "tests/master/log_tail_fixture.h"

namespace cairn::master {
namespace {

TEST_F(LogTailTest, WhatTheLossTookComesBackWhenAllAreBack) {
  const uint64_t d = Mkdir(*a_, "d");
  const uint64_t in_d = b_->Create(d, "of b", false).entry().attr().inode();
  h_.LosePower();
  auto a = Back(*a_);
  EXPECT_FALSE(a->hello) << "b may bring what lies between";
  auto b = Back(*b_);
  ASSERT_TRUE(b->hello);
  ASSERT_TRUE(a->hello);
  EXPECT_EQ(a->hello->lost_commands(), 0u);
  EXPECT_EQ(b->hello->lost_commands(), 0u);
  b->session = b_->session;
  EXPECT_EQ(Find(*b, kRoot, "d"), d);
  EXPECT_EQ(Find(*b, d, "of b"), in_d) << "the same inode as was answered before";
}

TEST_F(LogTailTest, ADoomedSessionEndsHoweverOftenItBringsWhatCannotBeApplied) {
  b_->Create(Mkdir(*a_, "d"), "of b", false);
  h_.LosePower();
  const SessionId doomed(b_->session);
  h_.core().parts().lifecycle.StopRenewing(*h_.core().sessions().Find(doomed), "it did not answer a recall in time");
  for (int second = 0; second < 40; ++second) {
    const auto attempt = Back(*b_);
    h_.Advance(1'000);
  }
  EXPECT_EQ(h_.core().sessions().Find(doomed), nullptr);
}

TEST_F(LogTailTest, AWriteLeaseThatComesBackHasAnUnknownCredit) {
  proto::QuotasRequest quota;
  quota.set_action(proto::QuotasRequest::SET);
  quota.set_inode(kRoot);
  quota.set_bytes(1 << 20);
  h_.core().parts().quota_admin.Answer(quota, [](const auto& response) { EXPECT_EQ(response.quotas_size(), 1); });
  h_.Advance(1'000);
  h_.KeepDisk();
  proto::Request request;
  request.mutable_lease()->set_inode(a_->Create(kRoot, "file", false).entry().attr().inode());
  request.mutable_lease()->set_mode(proto::LEASE_WRITE);
  const proto::Reply granted = a_->Call(request);
  ASSERT_EQ(granted.leases_size(), 1);
  h_.LosePower();
  const auto b = Back(*b_);
  const auto a = h_.NewClient();
  a->answer_recalls = false;
  std::vector<proto::LeaseClaim> claims;
  for (const proto::Lease& lease : granted.leases()) {
    proto::LeaseClaim& claim = claims.emplace_back();
    claim.set_inode(lease.inode());
    claim.set_mode(lease.mode());
    claim.set_number(lease.number());
  }
  a->SendHello(a_->session, claims, a_->kept);
  ASSERT_TRUE(a->hello);
  EXPECT_TRUE(h_.core().parts().credits.Uncertain({kRootInode}));
}

TEST_F(LogTailTest, ReservedInodeNumbersAreDurableBeforeTheyAreToldThoughNothingElseIsUnsynced) {
  proto::Request request;
  request.mutable_lease()->set_inode(Mkdir(*a_, "d"));
  request.mutable_lease()->set_mode(proto::LEASE_WRITE);
  request.mutable_lease()->set_for_queue(true);
  ASSERT_EQ(a_->Call(request).leases_size(), 1);
  h_.publish_durable = false;
  request.mutable_lease()->set_reserve_inodes(16);
  const uint64_t number = a_->Send(request);
  EXPECT_FALSE(a_->HasReply(number));
  h_.SyncLog();
  h_.Settle();
  const proto::QueueTerms terms = a_->Wait(number).layout().queue();
  EXPECT_EQ(terms.end_inode() - terms.next_inode(), 16u);
}

TEST_F(LogTailTest, AWhiteoutComesBackWithItsRename) {
  const uint64_t moved = Mkdir(*a_, "source");
  proto::Request rename;
  rename.mutable_rename()->set_parent(kRoot);
  rename.mutable_rename()->set_name("source");
  rename.mutable_rename()->set_new_parent(kRoot);
  rename.mutable_rename()->set_new_name("target");
  rename.mutable_rename()->set_flags(RENAME_WHITEOUT);
  ASSERT_EQ(CodeOf(a_->Call(rename)), StatusCode::kOk);
  const uint64_t whiteout = Find(*a_, kRoot, "source");
  ASSERT_NE(whiteout, 0u);
  h_.LosePower();
  auto a = Back(*a_);
  auto b = Back(*b_);
  ASSERT_TRUE(a->hello && b->hello);
  EXPECT_EQ(Find(*b, kRoot, "source"), whiteout);
  EXPECT_EQ(Find(*b, kRoot, "target"), moved);
}

TEST_F(LogTailTest, TheOrderIsThatOfTheLogAndNotThatOfComingBack) {
  const uint64_t d = Mkdir(*a_, "d");
  const uint64_t in_d = b_->Create(d, "of b", false).entry().attr().inode();
  h_.LosePower();
  auto b = Back(*b_);  // its command needs that of a
  auto a = Back(*a_);
  ASSERT_TRUE(a->hello && b->hello);
  EXPECT_EQ(b->hello->lost_commands(), 0u);
  a->session = a_->session;
  EXPECT_EQ(Find(*a, d, "of b"), in_d);
}

// Found by the simulator (seed 91): a client that had nothing to bring was told that the name did not exist.
TEST_F(LogTailTest, NobodyIsToldAnythingBeforeAllThatWasLostIsBack) {
  const uint64_t d = Mkdir(*a_, "d");
  h_.LosePower();
  auto b = Back(*b_, {});
  EXPECT_FALSE(b->hello) << "it has nothing to bring, but what it claims is decided by what others bring";
  auto c = h_.NewClient();  // a new session is not waited for, and waits
  c->SendHello(0, {}, {});
  h_.Settle();
  ASSERT_TRUE(c->hello);
  c->session = c->hello->session();
  const auto lookup = [&](FakeClient& client) {
    proto::Request request;
    request.mutable_lookup()->set_parent(kRoot);
    request.mutable_lookup()->set_name("d");
    return client.Send(request);
  };
  const uint64_t early = lookup(*c);
  h_.Settle();
  EXPECT_FALSE(c->HasReply(early));
  auto a = Back(*a_);
  ASSERT_TRUE(a->hello && b->hello);
  EXPECT_EQ(c->Wait(early).entry().attr().inode(), d);

  h_.Advance(1'500);
  // A crash of the process takes nothing away: who is back is served at once.
  h_.RestartMaster();
  b = Back(*b, {});
  ASSERT_TRUE(b->hello);
  EXPECT_TRUE(b->HasReply(lookup(*b)));
}

// Found by the simulator (seed 610823): its claims were not taken, and others changed what it still had in its cache.
TEST_F(LogTailTest, WhoseStreamBreaksBeforeItIsAnsweredIsMissingAgain) {
  const uint64_t lease = b_->Lookup(kRoot, "d").leases(0).number();
  h_.LosePower();
  proto::LeaseClaim claim;
  claim.set_inode(kRoot);
  claim.set_mode(proto::LEASE_READ);
  claim.set_number(lease);
  auto b = h_.NewClient();
  b->SendHello(b_->session, {claim}, {});
  EXPECT_FALSE(b->hello);
  b->Disconnect();
  auto a = Back(*a_, {});
  h_.Settle();
  EXPECT_FALSE(a->hello) << "b still believes that there is no d";
  b = h_.NewClient();
  b->answer_recalls = false;
  b->SendHello(b_->session, {claim}, {});
  h_.Settle();
  ASSERT_TRUE(a->hello && b->hello);
  a->session = a->hello->session();
  proto::Request mkdir;
  mkdir.mutable_mkdir()->set_parent(kRoot);
  mkdir.mutable_mkdir()->set_name("d");
  mkdir.mutable_mkdir()->set_mode(0755);
  const uint64_t made = a->Send(mkdir);
  h_.Settle();
  EXPECT_FALSE(a->HasReply(made));
  ASSERT_EQ(b->recalls.size(), 1u);
  b->AnswerRecall(b->recalls[0]);
  EXPECT_EQ(CodeOf(a->Wait(made)), StatusCode::kOk);
}

// Found by the simulator (seed 1019458): the list of its chunks had been empty, and counted as such for ten minutes.
TEST_F(LogTailTest, AServerIsNotDrainedWhileItsChunksMayComeBackWithTheLog) {
  for (uint32_t server = 1; server <= 3; ++server) h_.StartServer(server);
  h_.KeepDisk();
  ASSERT_EQ(a_->Create(kRoot, "f").entry().layout_size(), 1);
  h_.LosePower();
  ServerKeeper& keeper = h_.core().server_keeper();
  ASSERT_TRUE(keeper.SetMode(ServerId(1), proto::SERVER_DRAINING, 0, "", "", 0).ok());
  EXPECT_FALSE(keeper.Drained(ServerId(1)));
  auto a = Back(*a_);
  auto b = Back(*b_);
  ASSERT_TRUE(a->hello && b->hello);
  EXPECT_FALSE(keeper.Drained(ServerId(1)));
}

// What it brought was acknowledged, and others have built on it.
TEST_F(LogTailTest, WhatSomebodyBroughtStaysAlsoWhenHeDoesNotComeAgain) {
  const uint64_t d = Mkdir(*a_, "d");
  const uint64_t in_d = b_->Create(d, "of b", false).entry().attr().inode();
  h_.LosePower();
  auto a = Back(*a_);
  EXPECT_FALSE(a->hello);
  a->Disconnect();
  auto b = Back(*b_);
  h_.Settle();
  EXPECT_FALSE(b->hello) << "a is missing again";
  for (int i = 0; i < 15 && !b->hello; ++i) h_.Advance(1'000);
  ASSERT_TRUE(b->hello);
  b->session = b->hello->session();
  EXPECT_EQ(b->hello->lost_commands(), 0u);
  EXPECT_EQ(Find(*b, kRoot, "d"), d);
  EXPECT_EQ(Find(*b, d, "of b"), in_d);
}

// The power goes again, or the process ends, before they are: the boot alone does not say that the log is whole.
TEST_F(LogTailTest, ARestartInBetweenDoesNotMakeTheLogWhole) {
  const uint64_t d = Mkdir(*a_, "d");
  h_.LosePower();
  h_.RestartMaster();
  auto b = Back(*b_, {});
  EXPECT_FALSE(b->hello);
  auto a = Back(*a_);
  ASSERT_TRUE(a->hello && b->hello);
  b->session = b_->session;
  EXPECT_EQ(Find(*b, kRoot, "d"), d);
}

// Found by the simulator (seed 198): a session that the master had forgotten came back later than the others, and what it
// brought changed what they had been told meanwhile.
TEST_F(LogTailTest, ANewSessionIsAnsweredWhenItsOpeningIsOnDisk) {
  h_.publish_durable = false;
  auto c = h_.NewClient();
  c->SendHello(0, {}, {});
  EXPECT_FALSE(c->hello);
  h_.SyncLog();
  h_.Settle();
  EXPECT_TRUE(c->hello);
}

// Found by the simulator: a client that only read kept in its cache what was gone with the end of the log.
TEST_F(LogTailTest, ReadLeasesAreRecalledAfterALossOfPower) {
  const proto::Reply read = b_->Lookup(kRoot, "none", true);
  ASSERT_EQ(read.leases_size(), 1);
  proto::LeaseClaim claim;
  claim.set_inode(kRoot);
  claim.set_number(read.leases(0).number());
  claim.set_mode(proto::LEASE_READ);
  h_.RestartMaster();
  auto b = h_.NewClient();
  b->Hello(b_->session, {claim});
  EXPECT_TRUE(b->recalls.empty()) << "a crash of the process takes nothing away";
  h_.LosePower();
  Back(*a_, {});
  b = h_.NewClient();
  EXPECT_EQ(b->Hello(b_->session, {claim}).rejected_claims_size(), 0) << "it is used until its holder hears";
  ASSERT_EQ(b->recalls.size(), 1u);
  EXPECT_EQ(b->recalls[0].inode(), kRoot);
}

// a gave its write lease back, b got a read lease; then the log forgot that a's came back. b reads from its cache until it hears of it.
TEST_F(LogTailTest, AReadLeaseThatTheRecordContradictsIsRecalledAndWaitedFor) {
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  h_.KeepDisk();
  const proto::Reply read = b_->Wait(b_->SendLease(inode, proto::LEASE_READ));
  ASSERT_EQ(CodeOf(read), StatusCode::kOk);
  h_.LosePower();
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  auto b = h_.NewClient();
  b->answer_recalls = false;
  b->next_number = b_->next_number + 100;
  proto::LeaseClaim claim;
  claim.set_inode(inode);
  claim.set_number(read.leases(0).number());
  claim.set_mode(proto::LEASE_READ);
  b->SendHello(b_->session, {claim}, b_->kept);
  b->session = b_->session;
  h_.Settle();
  EXPECT_FALSE(b->hello) << "a may bring what decides about b's claim";
  auto a = Back(*a_);
  ASSERT_TRUE(a->hello);
  ASSERT_TRUE(b->hello);
  EXPECT_EQ(b->hello->rejected_claims_size(), 0);
  a->session = a_->session;
  const uint64_t wants = a->SendLease(inode, proto::LEASE_WRITE, 0, 1);
  h_.Advance(1'000);
  EXPECT_FALSE(a->HasReply(wants)) << "b still reads from its cache";
  ASSERT_FALSE(b->recalls.empty());
  b->AnswerRecall(b->recalls.front());
  h_.Settle();
  EXPECT_EQ(CodeOf(a->Wait(wants)), StatusCode::kOk);
}

TEST_F(LogTailTest, AReadClaimIsRecalledOnlyForAWriteClaimWithAHigherNumber) {
  std::vector<proto::LeaseClaim> claims;
  for (const char* name : {"written later", "written earlier"}) {
    proto::LeaseClaim& claim = claims.emplace_back();
    claim.set_inode(a_->Create(kRoot, name, false).entry().attr().inode());
    const proto::Reply read = b_->Wait(b_->SendLease(claim.inode(), proto::LEASE_READ));
    ASSERT_EQ(CodeOf(read), StatusCode::kOk);
    claim.set_number(read.leases(0).number());
    claim.set_mode(proto::LEASE_READ);
  }
  h_.RestartMaster();
  auto b = h_.NewClient();
  b->answer_recalls = false;
  ASSERT_EQ(b->Hello(b_->session, claims).rejected_claims_size(), 0);
  ASSERT_TRUE(b->recalls.empty());
  for (proto::LeaseClaim& claim : claims) claim.set_mode(proto::LEASE_WRITE);
  claims[0].set_number(claims[0].number() + 1);
  claims[1].set_number(claims[1].number() - 1);
  auto a = h_.NewClient();
  const auto rejected = a->Hello(a_->session, claims).rejected_claims();
  EXPECT_EQ(std::count(rejected.begin(), rejected.end(), claims[1].inode()), 1);
  ASSERT_EQ(b->recalls.size(), 1u);
  EXPECT_EQ(b->recalls[0].inode(), claims[0].inode());
}

// a lowered its write lease, but the answer went with the master. It uses its cache until it hears of the refusal.
TEST_F(LogTailTest, ARefusedWriteClaimIsRecalledAndWaitedFor) {
  proto::LeaseClaim claim;
  claim.set_inode(a_->Create(kRoot, "f", false).entry().attr().inode());
  claim.set_number(a_->Wait(a_->SendLease(claim.inode(), proto::LEASE_READ)).leases(0).number());
  claim.set_mode(proto::LEASE_WRITE);
  h_.RestartMaster();
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  const auto b = Back(*b_);
  ASSERT_EQ(CodeOf(b->Wait(b->SendLease(claim.inode(), proto::LEASE_READ))), StatusCode::kOk);
  const auto a = h_.NewClient();
  a->answer_recalls = false;
  ASSERT_EQ(a->Hello(a_->session, {claim}).rejected_claims_size(), 1);
  const uint64_t wants = b->SendLease(claim.inode(), proto::LEASE_WRITE, 0, 1);
  h_.Advance(1'000);
  EXPECT_FALSE(b->HasReply(wants));
  ASSERT_EQ(a->recalls.size(), 1u);
  a->AnswerRecall(a->recalls.front());
  EXPECT_EQ(CodeOf(b->Wait(wants)), StatusCode::kOk);
}

TEST_F(LogTailTest, WhoDoesNotComeBackIsWaitedForUntilTheGracePeriodEnds) {
  const uint64_t f = a_->Create(kRoot, "f", false).entry().attr().inode();
  h_.LosePower();
  auto a = Back(*a_);
  h_.Advance(5'000);
  EXPECT_FALSE(a->hello);
  h_.Advance(10'000);
  ASSERT_TRUE(a->hello);
  EXPECT_EQ(a->hello->status().code(), 0u);
  EXPECT_EQ(a->hello->lost_commands(), 0u);
  a->session = a_->session;
  EXPECT_EQ(Find(*a, kRoot, "f"), f);
}

TEST_F(LogTailTest, WhatCannotBeAppliedAnyMoreIsCountedForTheNextSync) {
  const uint64_t d = Mkdir(*b_, "d");
  ASSERT_EQ(CodeOf(a_->Create(d, "in d", false)), StatusCode::kOk);
  h_.LosePower();
  auto a = Back(*a_);  // b, and with it the directory, stays away
  h_.Advance(15'000);
  ASSERT_TRUE(a->hello);
  EXPECT_EQ(a->hello->lost_commands(), 1u);
  a->session = a_->session;
  EXPECT_EQ(Find(*a, kRoot, "d"), 0u);
}

// Without b's command the second unlink would find the file.
TEST_F(LogTailTest, WhatWasRefusedIsRefusedAgain) {
  const uint64_t f = a_->Create(kRoot, "f", false).entry().attr().inode();
  h_.KeepDisk();
  ASSERT_EQ(CodeOf(b_->Unlink(kRoot, "f")), StatusCode::kOk);
  proto::Request unlink;
  unlink.mutable_unlink()->set_parent(kRoot);
  unlink.mutable_unlink()->set_name("f");
  unlink.set_number(77);
  const proto::Reply refused = a_->Call(unlink);
  ASSERT_EQ(CodeOf(refused), StatusCode::kNotFound);
  proto::LogCommand unnumbered;  // as those of a recall's answer
  unnumbered.set_session(a_->session);
  *unnumbered.mutable_credentials() = Root();
  *unnumbered.mutable_unlink() = unlink.unlink();
  ASSERT_FALSE(h_.core().Apply(unnumbered).ok());
  h_.Settle();
  h_.LosePower();
  auto a = Back(*a_);
  h_.Advance(15'000);
  ASSERT_TRUE(a->hello);
  EXPECT_EQ(a->hello->lost_commands(), 0u) << "nothing that it was told is gone";
  a->session = a_->session;
  EXPECT_EQ(Find(*a, kRoot, "f"), f);
  EXPECT_EQ(a->Call(unlink).status().message(), refused.status().message()) << "the answer may not have arrived";
  EXPECT_EQ(Find(*a, kRoot, "f"), f);
}

// b had renamed the first file and made another one under its name: that is what a's commands were about.
TEST_F(LogTailTest, WhatIsBroughtBackDoesNotTakeAnotherFileOfThatName) {
  const auto rename = [](FakeClient& client, const std::string& from, const std::string& to) {
    proto::Request request;
    request.mutable_rename()->set_parent(kRoot);
    request.mutable_rename()->set_name(from);
    request.mutable_rename()->set_new_parent(kRoot);
    request.mutable_rename()->set_new_name(to);
    return CodeOf(client.Call(request));
  };
  std::map<std::string, uint64_t> before;
  for (const char* name : {"removed", "moved", "replaced", "over"}) before[name] = a_->Create(kRoot, name, false).entry().attr().inode();
  h_.KeepDisk();
  for (const char* name : {"removed", "moved", "replaced"}) {
    ASSERT_EQ(rename(*b_, name, std::string("b's ") + name), StatusCode::kOk);
    ASSERT_EQ(CodeOf(b_->Create(kRoot, name, false)), StatusCode::kOk);
  }
  ASSERT_EQ(CodeOf(a_->Unlink(kRoot, "removed")), StatusCode::kOk);
  ASSERT_EQ(rename(*a_, "moved", "elsewhere"), StatusCode::kOk);
  ASSERT_EQ(rename(*a_, "over", "replaced"), StatusCode::kOk);
  const uint64_t made = a_->Create(kRoot, "new", false).entry().attr().inode();
  h_.LosePower();
  auto a = Back(*a_);
  h_.Advance(15'000);
  ASSERT_TRUE(a->hello);
  EXPECT_EQ(a->hello->lost_commands(), 3u);
  a->session = a_->session;
  for (const auto& [name, inode] : before) EXPECT_EQ(Find(*a, kRoot, name), inode) << name;
  EXPECT_EQ(Find(*a, kRoot, "elsewhere"), 0u);
  EXPECT_EQ(Find(*a, kRoot, "new"), made);
}

// Found by the simulator: who had changed the policy did not come back. The chunk was refused, or got a W that its writer knew nothing of.
TEST_F(LogTailTest, AChunkHasTheQuorumThatItsWriterWasTold) {
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  const auto set = [](FakeClient& client, uint32_t write_quorum) {
    proto::Request request;
    request.mutable_set_policy()->set_inode(kRoot);
    *request.mutable_set_policy()->mutable_policy() = DefaultPolicy();
    request.mutable_set_policy()->mutable_policy()->set_write_quorum(write_quorum);
    return CodeOf(client.Call(request));
  };
  ASSERT_EQ(set(*b_, 3), StatusCode::kOk);
  h_.KeepDisk();
  ASSERT_EQ(set(*b_, 2), StatusCode::kOk);
  const proto::Reply created = a_->Create(kRoot, "f");
  ASSERT_EQ(created.entry().layout_size(), 1);
  h_.LosePower();
  auto a = Back(*a_);
  h_.Advance(15'000);
  ASSERT_TRUE(a->hello);
  const auto record = ChunkRecordOf(h_.core().txn(), ChunkId(created.entry().layout(0).chunk()));
  ASSERT_TRUE(record);
  EXPECT_EQ(record->write_quorum(), created.entry().layout(0).write_quorum());
}

// The same for the size of its chunks: by another one its writer's chunks would lie elsewhere in the file.
TEST_F(LogTailTest, AFileHasTheChunkSizeThatItWasMadeWith) {
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  h_.KeepDisk();
  proto::Request request;
  request.mutable_set_policy()->set_inode(kRoot);
  *request.mutable_set_policy()->mutable_policy() = DefaultPolicy();
  request.mutable_set_policy()->mutable_policy()->set_chunk_bytes(kMinChunkBytes);
  ASSERT_EQ(CodeOf(b_->Call(request)), StatusCode::kOk);
  const proto::Attr made = a_->Create(kRoot, "f").entry().attr();
  ASSERT_EQ(made.chunk_bytes(), kMinChunkBytes);
  h_.LosePower();  // who had changed the policy does not come back
  auto a = Back(*a_);
  h_.Advance(15'000);
  ASSERT_TRUE(a->hello);
  const Result<proto::InodeRecord> record = LoadInode(h_.core().txn(), InodeId(made.inode()));
  ASSERT_TRUE(record.ok());
  EXPECT_EQ(record->chunk_bytes(), kMinChunkBytes);
}

TEST_F(LogTailTest, OnlyWhatThisMasterGaveOutIsTaken) {
  a_->Create(kRoot, "f", false);
  h_.LosePower();
  std::vector<proto::KeptCommand> forged = a_->kept;
  ASSERT_FALSE(forged.empty());
  for (proto::KeptCommand& kept : forged) (*kept.mutable_mac())[3] ^= 1;
  auto a = Back(*a_, forged);
  Back(*b_, {});
  ASSERT_TRUE(a->hello);
  a->session = a_->session;
  EXPECT_EQ(Find(*a, kRoot, "f"), 0u);
}

// Found by the simulator: the master lost power before a's answer was acknowledged, and b's lease was refused for that of a.
TEST_F(LogTailTest, WhoGotALeaseBringsBackTheEndOfTheOneBefore) {
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  const proto::Reply created = a_->Create(kRoot, "f");
  const uint64_t inode = created.entry().attr().inode();
  const proto::ChunkLayout layout = created.entry().layout(0);
  h_.Write(layout, 3, 3000);
  h_.KeepDisk();
  proto::RecallItem item;
  item.set_inode(inode);
  item.set_number(created.leases(0).number());
  const proto::InodeCommit end = h_.SealCommit(inode, item.number(), layout, 3, 3000, proto::LEASE_NONE);
  h_.publish_durable = false;
  const std::vector<proto::KeptCommand> heard = a_->kept;
  a_->AnswerRecall(item, &end);
  h_.Settle();
  const proto::Reply granted = b_->Wait(b_->SendLease(inode, proto::LEASE_WRITE, 0, 1));
  ASSERT_EQ(CodeOf(granted), StatusCode::kOk);
  h_.publish_durable = true;
  h_.LosePower();
  auto a = Back(*a_, heard);
  auto b = h_.NewClient();
  proto::LeaseClaim claim;
  claim.set_inode(inode);
  claim.set_mode(proto::LEASE_WRITE);
  claim.set_number(granted.leases(0).number());
  b->SendHello(b_->session, {claim}, b_->kept);
  h_.Advance(500);
  ASSERT_TRUE(b->hello);
  EXPECT_EQ(b->hello->lost_commands(), 0u);
  EXPECT_EQ(b->hello->rejected_claims_size(), 0);
}

TEST_F(LogTailTest, AnotherSessionsCommandsAreNotTaken) {
  a_->Create(kRoot, "f", false);
  h_.LosePower();
  auto b = Back(*b_, a_->kept);
  Back(*a_, {});
  ASSERT_TRUE(b->hello);
  b->session = b_->session;
  EXPECT_EQ(Find(*b, kRoot, "f"), 0u);
}

TEST_F(LogTailTest, NothingIsHeldOrAppliedTwiceWhenTheLogLostNothing) {
  const uint64_t f = a_->Create(kRoot, "f", false).entry().attr().inode();
  ASSERT_EQ(CodeOf(b_->Unlink(kRoot, "f")), StatusCode::kOk);
  h_.RestartMaster();
  auto a = Back(*a_);
  ASSERT_TRUE(a->hello) << "its log has everything";
  Back(*b_);
  EXPECT_NE(f, 0u);
  EXPECT_EQ(Find(*a, kRoot, "f"), 0u) << "the deleted file is there again";
}

// Found by the simulator (seed 2008265): the stream broke with the grant of a lease in it. The request was sent again and answered, but
// not with what the client has to keep, and the master lost its power before that was on disk.
TEST_F(LogTailTest, WhatAnOldStreamMayNotHaveDeliveredIsOnDiskBeforeANewOneIsAnswered) {
  h_.publish_durable = false;
  const uint64_t f = a_->Create(kRoot, "f", false).entry().attr().inode();
  a_->Disconnect();
  auto a = Back(*a_, {});
  EXPECT_FALSE(a->hello);
  a->Disconnect();
  auto next = Back(*a_, {});
  h_.SyncLog();
  h_.Settle();
  ASSERT_TRUE(next->hello);
  EXPECT_FALSE(a->hello) << "that stream is gone";
  next->session = a_->session;
  EXPECT_EQ(Find(*next, kRoot, "f"), f);
  h_.Settle();
  EXPECT_TRUE(Back(*a_, {})->hello) << "nothing happened since";
}

// Found by the simulator (--focus 8, seed 6353): c had read a name whose creator went together with the master. Before it was back, the next
// master crashed, too, and the one after that knew of no loss.
TEST_F(LogTailTest, WhoMissedAForgetfulMasterHearsOfItFromTheNext) {
  const uint64_t heard = h_.core().incarnation();
  const uint64_t lease = b_->Lookup(kRoot, "d").leases(0).number();
  const auto comes_back = [&](uint64_t incarnation) {
    auto b = h_.NewClient();
    b->answer_recalls = false;
    auto message = std::make_shared<proto::ClientMessage>();
    proto::Hello* hello = message->mutable_hello();
    hello->set_wire_version(wire::kWireVersion);
    hello->set_session(b_->session);
    hello->set_incarnation(incarnation);
    proto::LeaseClaim* claim = hello->add_claims();
    claim->set_inode(kRoot);
    claim->set_mode(proto::LEASE_READ);
    claim->set_number(lease);
    h_.core().inbox().Push(SessionMessageEvent{b, std::move(message)});
    h_.Settle();
    return b;
  };
  h_.LosePower();
  Back(*a_);
  h_.RestartMaster();
  Back(*a_);
  auto b = comes_back(heard);
  ASSERT_TRUE(b->hello);
  EXPECT_TRUE(b->hello->forgot());
  EXPECT_EQ(b->recalls.size(), 1u) << "it reads from its cache until it hears";
  h_.Advance(300);  // all are here: the log is whole again
  const uint64_t now = h_.core().incarnation();
  h_.RestartMaster();
  Back(*a_);
  b = comes_back(now);
  ASSERT_TRUE(b->hello);
  EXPECT_FALSE(b->hello->forgot());
  EXPECT_TRUE(b->recalls.empty()) << "this one has heard";
}

TEST_F(LogTailTest, ACleanStopIsBelievedOnce) {
  MetaTxn txn(h_.core().store().Latest());
  txn.Put(Family::kMeta, kTailBootKey, kStoppedWhole);
  ASSERT_TRUE(h_.core().store().Commit(&txn).ok());
  h_.KeepDisk();
  h_.LosePower();
  EXPECT_FALSE(h_.core().log().tail_may_be_missing());
  h_.KeepDisk();
  h_.LosePower();
  EXPECT_TRUE(h_.core().log().tail_may_be_missing()) << "it ran since, and nobody stopped it";
}

TEST_F(LogTailTest, ARequestThatIsRepeatedAfterwardsIsAnsweredAsBefore) {
  proto::Request mkdir;
  mkdir.mutable_mkdir()->set_parent(kRoot);
  mkdir.mutable_mkdir()->set_name("d");
  mkdir.mutable_mkdir()->set_mode(0755);
  mkdir.set_number(77);
  const proto::Reply first = a_->Call(mkdir);
  ASSERT_EQ(CodeOf(first), StatusCode::kOk);
  h_.LosePower();
  auto a = Back(*a_);
  Back(*b_);
  ASSERT_TRUE(a->hello);
  const proto::Reply again = a->Call(mkdir);
  EXPECT_EQ(CodeOf(again), StatusCode::kOk) << again.status().message();
  EXPECT_EQ(again.entry().attr().inode(), first.entry().attr().inode());
}

}  // namespace
}  // namespace cairn::master
