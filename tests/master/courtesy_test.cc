// What a silent client keeps and loses at the master.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

#include "common/features.h"
#include "master/state/queries.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;
using ::testing::UnorderedElementsAre;

class CourtesyTest : public ::testing::Test {
 protected:
  static constexpr int64_t kTermMs = 11'000;  // with its margin
  static constexpr int64_t kCourtesyMs = 200'000;

  struct Peer {
    std::shared_ptr<FakeClient> stream;
    proto::Hello hello;  // with what it holds
    FakeClient* operator->() const { return stream.get(); }
  };
  struct Written {
    uint64_t inode = 0;
    uint64_t lease = 0;
    proto::ChunkLayout layout;
  };

  static CoreOptions Options() {
    CoreOptions options = Harness::DefaultOptions();
    options.courtesy_ms = kCourtesyMs;
    options.max_sessions = 3;
    return options;
  }
  void SetUp() override {
    StartServers();
    Connect(a_);
    Connect(b_);
  }
  void StartServers() {
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  }
  void Push(const Peer& peer, const proto::ClientMessage& message) {
    h_.core().inbox().Push(SessionMessageEvent{peer.stream, std::make_shared<proto::ClientMessage>(message)});
    h_.Settle();
  }
  void SendHello(Peer& peer) {
    const uint64_t next_number = peer.stream ? peer->next_number : 1;
    h_.ForgetClient(peer.stream.get());
    peer.stream = h_.NewClient();
    peer->next_number = next_number;
    peer.hello.set_wire_version(wire::kWireVersion);
    peer.hello.set_features(Features::Own().bits());
    proto::ClientMessage message;
    *message.mutable_hello() = peer.hello;
    Push(peer, message);
  }
  proto::HelloReply Connect(Peer& peer) {
    SendHello(peer);
    EXPECT_TRUE(peer->hello.has_value());
    proto::HelloReply reply = peer->hello.value_or(proto::HelloReply());
    EXPECT_EQ(reply.status().message(), "");
    peer.hello.set_session(peer->session = reply.session());
    peer.hello.set_lapse(reply.lapse());
    return reply;
  }
  void FallSilent(const Peer& peer) {
    peer->answer_recalls = false;
    h_.ForgetClient(peer.stream.get());
  }
  void Lapse(const Peer& peer) {
    FallSilent(peer);
    h_.Advance(kTermMs);
    ASSERT_TRUE(IsCourtesy(peer));
  }
  bool IsCourtesy(const Peer& peer) {
    return h_.core().sessions().IsCourtesy(SessionId(peer.hello.session()));
  }
  bool Known(const Peer& peer) {
    return h_.core().sessions().Find(SessionId(peer.hello.session())) != nullptr;
  }
  void RestartWithB() {
    h_.RestartMaster();
    StartServers();
    Connect(b_);
  }

  static void Claim(Peer& peer, const proto::Reply& reply, uint64_t inode) {
    for (const proto::Lease& lease : reply.leases()) {
      if (lease.inode() != inode) continue;
      proto::LeaseClaim* claim = peer.hello.add_claims();
      claim->set_inode(inode);
      claim->set_mode(lease.mode());
      claim->set_number(lease.number());
    }
  }
  Written Write(const std::string& name) {
    const proto::Reply created = a_->Create(kRoot, name);
    const uint64_t inode = created.entry().attr().inode();
    Claim(a_, created, inode);
    h_.Write(created.entry().layout(0), 1, 100);
    return {inode, a_.hello.claims().rbegin()->number(), created.entry().layout(0)};
  }
  StatusCode Commit(const proto::InodeCommit& commit) {
    proto::Request request;
    *request.mutable_write_back()->add_commits() = commit;
    return CodeOf(a_->Call(request));
  }
  proto::InodeCommit Seal(const Written& file) {
    return h_.SealCommit(file.inode, file.lease, file.layout, 1, 100, proto::LEASE_WRITE);
  }
  uint64_t NewFile(const std::string& name) { return b_->Create(kRoot, name, false).entry().attr().inode(); }

  static proto::Request LockRequest(uint64_t inode, proto::LockType type, uint64_t byte) {
    proto::Request request;
    proto::FileLock* lock = request.mutable_lock()->mutable_lock();
    lock->set_inode(inode);
    lock->set_type(type);
    lock->set_start(byte);
    lock->set_end(byte);
    return request;
  }
  // The master hears only of the first lock on a file: the others are decided under its delegation.
  void HoldLock(uint64_t inode, proto::LockType type, uint64_t byte) {
    const proto::Request request = LockRequest(inode, type, byte);
    *a_.hello.add_locks() = request.lock().lock();
    if (h_.core().parts().file_locks.DecidedBy(InodeId(inode))) return;
    ASSERT_TRUE(a_->Call(request).lock().delegated());
    a_.hello.add_delegated_locks(inode);
  }
  void ReturnDelegation() {
    proto::Request request;
    request.mutable_return_locks()->set_inode(a_.hello.delegated_locks(0));
    *request.mutable_return_locks()->mutable_locks() = a_.hello.locks();
    a_->Call(request);
    a_.hello.clear_delegated_locks();
  }
  StatusCode LockAndUnlockAtB(uint64_t inode, proto::LockType type, uint64_t byte) {
    const uint64_t asked = b_->Send(LockRequest(inode, type, byte));
    if (!b_->HasReply(asked))
      h_.Advance(200);  // for so long the master waits for a word of the lock's holder
    const StatusCode code = CodeOf(b_->Wait(asked));
    b_->Call(LockRequest(inode, proto::LOCK_UNLOCK, byte));
    return code;
  }
  void ReportFlushing(const Written& file, bool advancing, int seconds) {
    proto::ClientMessage message;
    message.mutable_recall_reply()->set_inode(file.inode);
    message.mutable_recall_reply()->set_number(file.lease);
    message.mutable_recall_reply()->set_advancing(advancing);
    for (int i = 0; i < seconds; ++i) {
      Push(a_, message);
      h_.Advance(1'000);
    }
  }

  Harness h_{Options()};
  Peer a_;
  Peer b_;
};

TEST_F(CourtesyTest, TheStagedFilesOfASilentClientAreReclaimed) {
  proto::Request request;
  request.mutable_create()->set_parent(kRoot);
  request.mutable_create()->set_want_write(true);
  request.mutable_create()->set_staged(true);
  const proto::EntryResult staged = a_->Call(request).entry();
  h_.Write(staged.layout(0), 1, 100);
  h_.Advance(kTermMs);
  ASSERT_TRUE(InodeExists(h_.core().txn(), InodeId(staged.attr().inode())));
  Lapse(a_);
  h_.Advance(kTermMs);
  EXPECT_TRUE(IsCourtesy(a_));
  EXPECT_FALSE(InodeExists(h_.core().txn(), InodeId(staged.attr().inode())));
}

TEST_F(CourtesyTest, OnlyContestedLeasesAreRevoked) {
  const Written kept = Write("kept");
  const Written wanted = Write("wanted");
  Claim(a_, a_->GetAttr(kRoot, true), kRoot);
  Lapse(a_);
  h_.Advance(180'000);
  EXPECT_EQ(b_->GetAttr(wanted.inode).entry().attr().size(), 100u);
  NewFile("other");
  const proto::HelloReply reply = Connect(a_);
  EXPECT_THAT(reply.rejected_claims(), UnorderedElementsAre(wanted.inode, kRoot));
  EXPECT_THAT(reply.revoked_writes(), ElementsAre(wanted.inode));
  EXPECT_EQ(Commit(Seal(kept)), StatusCode::kOk);
}

TEST_F(CourtesyTest, OthersWaitForOneTermAndNoLonger) {
  const Written file = Write("f");
  FallSilent(a_);
  const uint64_t asked = b_->SendGetAttr(file.inode, true);
  h_.Advance(10'000);
  EXPECT_FALSE(b_->HasReply(asked));
  h_.Advance(700);
  EXPECT_TRUE(b_->HasReply(asked));
}

TEST_F(CourtesyTest, NeitherRevocationNorReturnOvertakesTheDisk) {
  const Written file = Write("f");
  ASSERT_EQ(Commit(Seal(file)), StatusCode::kOk);
  Lapse(a_);
  h_.publish_durable = false;
  const uint64_t asked = b_->SendGetAttr(file.inode, true);
  const uint64_t locked = b_->SendLease(file.inode, proto::LEASE_WRITE);
  SendHello(a_);
  EXPECT_FALSE(b_->HasReply(asked));
  EXPECT_FALSE(a_->hello.has_value());
  h_.publish_durable = true;
  h_.Settle();
  EXPECT_TRUE(b_->HasReply(locked));
  EXPECT_THAT(a_->hello.value_or(proto::HelloReply()).rejected_claims(), ElementsAre(file.inode));
}

TEST_F(CourtesyTest, ARestartedMasterNeitherWaitsForItNorTrustsIt) {
  const Written kept = Write("kept");
  const Written wanted = Write("wanted");
  Claim(a_, a_->GetAttr(kRoot, true), kRoot);
  Lapse(a_);
  b_->GetAttr(wanted.inode);
  RestartWithB();
  EXPECT_FALSE(h_.core().sessions().InGrace(h_.core().now()));
  NewFile("other");
  SendHello(a_);  // its reply is lost
  RestartWithB();
  EXPECT_THAT(Connect(a_).rejected_claims(), UnorderedElementsAre(wanted.inode, kRoot));
  EXPECT_EQ(Commit(Seal(kept)), StatusCode::kOk);
}

TEST_F(CourtesyTest, RequestsAreAppliedOnceAcrossALapse) {
  const uint64_t inode = Write("f").inode;
  proto::Request request;
  request.set_number(a_->next_number++);
  request.mutable_link()->set_inode(inode);
  request.mutable_link()->set_new_parent(kRoot);
  request.mutable_link()->set_new_name("g");
  a_->Call(request);
  Lapse(a_);
  RestartWithB();
  Connect(a_);
  EXPECT_EQ(a_->Call(request).entry().attr().nlink(), 2u);
}

TEST_F(CourtesyTest, AnOpenFileWhoseLeaseWasRevokedSurvivesALaterUnlink) {
  const Written file = Write("f");
  a_.hello.mutable_claims(0)->set_open(true);
  Lapse(a_);
  b_->GetAttr(file.inode);
  Connect(a_);
  ASSERT_EQ(CodeOf(b_->Unlink(kRoot, "f")), StatusCode::kOk);
  Lapse(a_);
  EXPECT_TRUE(InodeExists(h_.core().txn(), InodeId(file.inode)));
  h_.core().parts().courtesy.ReleaseOrphans();
  h_.Advance(1'000);
  EXPECT_FALSE(InodeExists(h_.core().txn(), InodeId(file.inode)));
}

TEST_F(CourtesyTest, ASessionThatLapsesWhileItsHelloIsHeldIsNotServed) {
  h_.KeepDisk();
  h_.LosePower();
  StartServers();
  SendHello(a_);  // held until the other client is given up
  ASSERT_FALSE(a_->hello.has_value());
  Session& held = *h_.core().sessions().Find(SessionId(a_.hello.session()));
  held.doomed = "it did not answer a recall";
  h_.core().sessions().Renew(held, -kTermMs * kNanosPerMilli);  // its term is over
  FallSilent(a_);
  h_.Advance(2 * kTermMs);
  ASSERT_TRUE(IsCourtesy(a_));
  EXPECT_FALSE(a_->hello.has_value());
  Connect(a_);
  EXPECT_FALSE(IsCourtesy(a_));
}

TEST_F(CourtesyTest, AMasterThatForgotKeepsOnlyFilesThatAreStillOpen) {
  const uint64_t open = NewFile("open");
  a_.hello.add_open_inodes(open);
  a_.hello.add_open_inodes(NewFile("closed"));
  a_.hello.set_incarnation(Connect(a_).incarnation());
  h_.KeepDisk();
  h_.LosePower();
  StartServers();
  a_.hello.mutable_open_inodes()->RemoveLast();
  SendHello(b_);
  ASSERT_TRUE(Connect(a_).forgot());
  EXPECT_THAT(HoldsOfSession(h_.core().txn(), SessionId(a_.hello.session())), ElementsAre(InodeId(open)));
}

TEST_F(CourtesyTest, ItEndsAtItsBoundDespiteARestart) {
  const Written file = Write("f");
  Lapse(a_);
  h_.Advance(kCourtesyMs / 2);
  RestartWithB();
  h_.Advance(kCourtesyMs / 2 - 2'000);
  EXPECT_TRUE(Known(a_));
  h_.Advance(3'000);
  EXPECT_FALSE(Known(a_));
  EXPECT_FALSE(WriteLeaseOf(h_.core().txn(), InodeId(file.inode)).has_value());
}

TEST_F(CourtesyTest, ItMakesRoomForNewSessionsAndOlderClientsGetNone) {
  Lapse(a_);
  const auto older = h_.NewClient();
  older->Hello();
  Peer fourth;
  Connect(fourth);
  EXPECT_FALSE(Known(a_));
  older->Disconnect();
  h_.Advance(kTermMs);
  EXPECT_EQ(h_.core().sessions().Find(SessionId(older->session)), nullptr);
}

TEST_F(CourtesyTest, EvictionLeavesNoCourtesy) {
  Lapse(a_);
  for (const Peer* peer : {&a_, &b_}) {
    proto::EvictSessionRequest request;
    request.set_session(peer->hello.session());
    h_.core().parts().session_admin.EvictSession(request);
  }
  EXPECT_FALSE(Known(a_));
  h_.Advance(kTermMs);
  EXPECT_FALSE(Known(b_));
}

TEST_F(CourtesyTest, AnEvictionHoldsUnderTheNextLeader) {
  proto::EvictSessionRequest request;
  request.set_session(a_.hello.session());
  h_.core().parts().session_admin.EvictSession(request);
  h_.Settle();
  RestartWithB();
  SendHello(a_);
  EXPECT_EQ(FromProto(a_->hello.value_or(proto::HelloReply()).status()).code(), StatusCode::kSessionUnknown);
  h_.Advance(kTermMs);
  EXPECT_FALSE(Known(a_));
  EXPECT_FALSE(h_.core().txn().Scan(Family::kMeta, "master/evicted/", KeyAfter("master/evicted/"))->Valid());
}

TEST_F(CourtesyTest, RepairTakesTheLeaseThatItNeeds) {
  const Written file = Write("f");
  h_.StartServer(4);
  Lapse(a_);
  h_.StopServer(1);
  h_.Advance(50'000);
  const auto record =
      ChunkRecordOf(h_.core().txn(), ChunkId(file.layout.chunk())).value_or(proto::ChunkRecord());
  EXPECT_THAT(record.carriers(), UnorderedElementsAre(h_.server(2).id, h_.server(3).id, h_.server(4).id));
  EXPECT_TRUE(IsCourtesy(a_));
}

TEST_F(CourtesyTest, AMasterThatWasCutOffRevokesNothingWhileEverybodyReturns) {
  const Written file = Write("f");
  HoldLock(file.inode, proto::LOCK_EXCLUSIVE, 0);
  ReturnDelegation();
  proto::Request wait = LockRequest(file.inode, proto::LOCK_EXCLUSIVE, 0);
  wait.mutable_lock()->set_wait(true);
  ASSERT_TRUE(b_->Call(wait).lock().queued());
  FallSilent(a_);
  b_->SendGetAttr(file.inode, true);
  h_.Advance(2'000);
  FallSilent(b_);
  for (uint32_t i = 1; i <= 3; ++i) h_.StopServer(i);
  h_.Advance(180'000);
  for (uint32_t i = 2; i <= 4; ++i) h_.StartServer(i);
  Connect(b_);
  b_->Send(wait);
  b_->SendGetAttr(file.inode, true);
  h_.Advance(4'000);
  const proto::HelloReply reply = Connect(a_);
  EXPECT_THAT(reply.rejected_claims(), IsEmpty());
  EXPECT_THAT(reply.lost_locks(), IsEmpty());
}

TEST_F(CourtesyTest, ARecallIsExtendedWhileTheFlushAdvancesAndThenCostsOneFile) {
  const Written file = Write("f");
  Write("other");
  a_->answer_recalls = false;
  const uint64_t asked = b_->SendGetAttr(file.inode, true);
  ReportFlushing(file, /*advancing=*/true, 60);
  EXPECT_FALSE(b_->HasReply(asked));
  ReportFlushing(file, /*advancing=*/false, 32);
  EXPECT_TRUE(b_->HasReply(asked));
  EXPECT_THAT(Connect(a_).rejected_claims(), ElementsAre(file.inode));
}

TEST_F(CourtesyTest, ARecallIsExtendedWhileTheQuorumIsDown) {
  const Written file = Write("f");
  a_->answer_recalls = false;
  h_.StopServer(1);
  h_.StopServer(2);
  b_->SendGetAttr(file.inode, true);
  ReportFlushing(file, /*advancing=*/false, 180);
  EXPECT_EQ(h_.core().leases().Writer(InodeId(file.inode)), SessionId(a_->session));
}

TEST_F(CourtesyTest, RecoveryMovesTheMtimeExactlyWhenItFindsUntoldWrites) {
  constexpr int64_t kSetSeconds = 5;
  const Written synced = Write("synced");
  const Written overwritten = Write("overwritten");
  const Written sealed = Write("sealed");
  for (const Written& file : {synced, overwritten, sealed}) {
    proto::InodeCommit commit;
    commit.set_inode(file.inode);
    commit.set_lease(file.lease);
    commit.set_keep(proto::LEASE_WRITE);
    commit.set_size(100);
    commit.mutable_mtime()->set_seconds(kSetSeconds);
    if (file.inode == synced.inode) {
      proto::ChunkDurable* durable = commit.add_durable();
      durable->set_chunk(file.layout.chunk());
      durable->mutable_stamp()->set_epoch(file.layout.epoch());
      durable->mutable_stamp()->set_seq(1);
    }
    ASSERT_EQ(Commit(commit), StatusCode::kOk);
  }
  proto::InodeCommit only_seals = Seal(sealed);
  only_seals.clear_mtime();
  only_seals.set_times_follow(true);
  ASSERT_EQ(Commit(only_seals), StatusCode::kOk);
  Lapse(a_);
  EXPECT_EQ(b_->GetAttr(synced.inode).entry().attr().mtime().seconds(), kSetSeconds);
  EXPECT_NE(b_->GetAttr(overwritten.inode).entry().attr().mtime().seconds(), kSetSeconds);
  EXPECT_NE(b_->GetAttr(sealed.inode).entry().attr().mtime().seconds(), kSetSeconds);
}

TEST_F(CourtesyTest, SealsAheadOfTheirCommitKeepTheMtimeThatTheWriterTold) {
  constexpr int64_t kSetSeconds = 5;
  const auto mtime_after_seals = [&](const std::string& name, bool times_follow) {
    const Written file = Write(name);
    proto::InodeCommit early = Seal(file);
    early.clear_seals();
    early.clear_size();
    early.mutable_mtime()->set_seconds(kSetSeconds);
    EXPECT_EQ(Commit(early), StatusCode::kOk);
    proto::InodeCommit only_seals = Seal(file);
    only_seals.clear_size();
    only_seals.clear_mtime();
    only_seals.set_times_follow(times_follow);
    EXPECT_EQ(Commit(only_seals), StatusCode::kOk);
    proto::InodeCommit last = early;
    last.clear_mtime();
    last.set_size(100);
    last.set_keep(proto::LEASE_NONE);
    EXPECT_EQ(Commit(last), StatusCode::kOk);
    return b_->GetAttr(file.inode).entry().attr().mtime().seconds();
  };
  EXPECT_EQ(mtime_after_seals("told", /*times_follow=*/true), kSetSeconds);
  EXPECT_NE(mtime_after_seals("of the first release", /*times_follow=*/false), kSetSeconds);
}

TEST_F(CourtesyTest, ALockIsHandedOnOnlyOnceTheContestIsDurable) {
  const uint64_t inode = NewFile("f");
  HoldLock(inode, proto::LOCK_EXCLUSIVE, 0);
  Lapse(a_);
  h_.publish_durable = false;
  const uint64_t asked = b_->Send(LockRequest(inode, proto::LOCK_SHARED, 0));
  EXPECT_FALSE(b_->HasReply(asked));
  h_.publish_durable = true;
  h_.Settle();
  EXPECT_EQ(CodeOf(b_->Wait(asked)), StatusCode::kOk);
}

TEST_F(CourtesyTest, ABusyFileIsDelegatedAgainAndThenCountsAsContested) {
  const uint64_t inode = NewFile("f");
  HoldLock(inode, proto::LOCK_EXCLUSIVE, 0);
  Lapse(a_);
  for (int i = 0; i <= LockContests::kRequestsForWholeFile; ++i)
    ASSERT_FALSE(b_->Call(LockRequest(inode, proto::LOCK_SHARED, 7)).lock().delegated());
  EXPECT_TRUE(b_->Call(LockRequest(inode, proto::LOCK_SHARED, 7)).lock().delegated());
  b_->Goodbye();
  EXPECT_THAT(Connect(a_).lost_locks(), SizeIs(1));
}

// Whether the locks are delegated, and whether the master restarts before the lapse, after it, and after the
// contest.
class CourtesyLocksTest : public CourtesyTest,
                          public ::testing::WithParamInterface<std::tuple<bool, bool, bool, bool>> {};

TEST_P(CourtesyLocksTest, ExactlyTheLockThatAnotherClientHeldMeanwhileIsLost) {
  const auto [delegated, before_lapse, after_lapse, after_contest] = GetParam();
  const uint64_t inode = NewFile("f");
  HoldLock(inode, proto::LOCK_EXCLUSIVE, 10);
  HoldLock(inode, proto::LOCK_EXCLUSIVE, 20);
  HoldLock(inode, proto::LOCK_SHARED, 30);
  if (!delegated) ReturnDelegation();
  HoldLock(NewFile("other"), proto::LOCK_EXCLUSIVE, 20);
  if (before_lapse) RestartWithB();
  Lapse(a_);
  if (after_lapse) RestartWithB();
  EXPECT_EQ(LockAndUnlockAtB(inode, proto::LOCK_SHARED, 20), StatusCode::kOk);
  EXPECT_EQ(LockAndUnlockAtB(inode, proto::LOCK_SHARED, 30), StatusCode::kOk);
  EXPECT_EQ(LockAndUnlockAtB(inode, proto::LOCK_EXCLUSIVE, 40), StatusCode::kOk);
  if (after_contest) RestartWithB();
  h_.Advance(1'000);

  const proto::HelloReply reply = Connect(a_);
  ASSERT_THAT(reply.lost_locks(), SizeIs(1));
  EXPECT_EQ(reply.lost_locks(0).inode(), inode);
  EXPECT_EQ(reply.lost_locks(0).start(), 20u);
  EXPECT_EQ(LockAndUnlockAtB(inode, proto::LOCK_SHARED, 10), StatusCode::kWouldBlock);
  EXPECT_EQ(LockAndUnlockAtB(inode, proto::LOCK_EXCLUSIVE, 30), StatusCode::kWouldBlock);
  h_.Advance(1'000);
  EXPECT_FALSE(h_.core().parts().contests.Contested({.inode = InodeId(inode)}, 0)) << "the records are swept";
}

TEST_F(CourtesyTest, NothingStaysOfALockThatWasRevokedInPart) {
  const uint64_t inode = NewFile("f");
  HoldLock(inode, proto::LOCK_SHARED, 10);
  a_.hello.mutable_locks(0)->set_end(20);
  ReturnDelegation();
  ASSERT_EQ(LockAndUnlockAtB(inode, proto::LOCK_EXCLUSIVE, 10), StatusCode::kWouldBlock);  // no delegation
  ASSERT_EQ(CodeOf(a_->Call(LockRequest(inode, proto::LOCK_EXCLUSIVE, 20))), StatusCode::kOk);  // unheard
  Lapse(a_);
  ASSERT_EQ(LockAndUnlockAtB(inode, proto::LOCK_SHARED, 20), StatusCode::kOk);
  ASSERT_THAT(Connect(a_).lost_locks(), SizeIs(1));
  EXPECT_EQ(LockAndUnlockAtB(inode, proto::LOCK_EXCLUSIVE, 10), StatusCode::kOk);
}

TEST_F(CourtesyTest, ABrokenLockIsNotReclaimedUntilItIsTakenAgain) {
  const uint64_t inode = NewFile("f");
  HoldLock(inode, proto::LOCK_EXCLUSIVE, 10);
  ReturnDelegation();
  ASSERT_THAT(h_.core().parts().file_locks.Break(InodeId(inode), {}, 0), SizeIs(1));
  h_.Advance(100);
  RestartWithB();
  EXPECT_THAT(Connect(a_).lost_locks(), SizeIs(1));

  ASSERT_EQ(CodeOf(a_->Call(LockRequest(inode, proto::LOCK_EXCLUSIVE, 10))), StatusCode::kOk);
  RestartWithB();
  EXPECT_THAT(Connect(a_).lost_locks(), IsEmpty());
}

INSTANTIATE_TEST_SUITE_P(AnyRestarts, CourtesyLocksTest,
                         ::testing::Combine(::testing::Bool(), ::testing::Bool(), ::testing::Bool(),
                                            ::testing::Bool()));

}  // namespace
}  // namespace cairn::master
