// The contract between a leader and its log: output waits for the commit, and a term leaves nothing behind
// but what it committed.
//
// These hazards of several masters have no LogRule. `scripts/canaries --list` names the edit that each test
// catches; the last two have none.
// - Output leaves before its batch is committed: LeaderTest.NoReplyLeavesBeforeTheAppendReturns
// - The window closes during an append: LeaderTest.NothingLeavesIfTheWindowClosesDuringTheAppend
// - The next leader has a shorter lease term: CoreRestartsTest.ALongerLeaseTermOfAnEarlierMasterIsWaitedOut
// - A frozen leader still accepts connections: SeveralMasters.AnIdleSessionLeavesAFrozenLeader
// - A mount meets a replaced leader: SeveralMasters.ALowerEpochIsRefusedInProbesAndGreetings
// - A restarted chunkserver meets one: ControlTest.ALowerEpochIsRefusedAfterARestart
// - A standby cannot write its store: ReplicatorTest.FullDiskEndsTheTermAndIoErrorTheProcess
// - A migrated store is served alone: SeedTest.OnlyTheStoreThatClosedTheLogCanRepeatAnInterruptedLeave
// - Volatile state outlives its term: LeaderTest.ANewTermOverTheSameLogKeepsOnlyWhatWasRecorded
// - Seeding changes ids, as a restore does: SeedTest.ReplacesAStoreByTheSourceAsItWasAtTheStart
#include <gtest/gtest.h>

#include <memory>
#include <optional>

#include "master/state/records.h"
#include "master/store/feature_level.h"
#include "tests/master/core_fixture.h"
#include "tests/master/scripted_log.h"

namespace cairn::master {
namespace {

class LeaderTest : public testing::Test {
 protected:
  void SetUp() override {
    log_.real = &h_.core().log();
    NewTerm();
    client_->Hello();
  }
  void NewTerm() {
    log_.outcome = Status::Ok();
    h_.NewTerm(&log_);
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
    client_ = h_.NewClient();
  }
  uint64_t EnqueueMkdir() {
    proto::Request request;
    request.mutable_mkdir()->set_parent(kRoot);
    request.mutable_mkdir()->set_name("d");
    return client_->Enqueue(request);
  }
  void HoldAdminAnswer() {
    h_.core().parts().pipeline.HoldAnswer([this](const Status& round) { admin_answer_ = round.code(); });
  }
  bool DirectoryIsCommitted() { return LoadDentry(*log_.store().Latest(), kRootInode, "d").has_value(); }

  ScriptedLog log_;
  Harness h_;
  std::shared_ptr<FakeClient> client_;
  std::optional<StatusCode> admin_answer_;
};

TEST_F(LeaderTest, NoReplyLeavesBeforeTheAppendReturns) {
  const uint64_t request = EnqueueMkdir();
  HoldAdminAnswer();
  int appends = 0;
  log_.on_append = [&] {
    ++appends;
    EXPECT_FALSE(client_->HasReply(request));
    EXPECT_FALSE(admin_answer_.has_value());
  };
  ASSERT_TRUE(h_.core().RunOnce(0).ok());
  EXPECT_EQ(appends, 1);
  EXPECT_TRUE(client_->HasReply(request));
  EXPECT_EQ(admin_answer_, StatusCode::kOk);
}

TEST_F(LeaderTest, OnAStarvedMachineMessagesGetAsMuchTimeAsBackgroundWork) {
  Components& parts = h_.core().parts();
  int waiting = 0;
  for (int round = 0; round < 10; ++round) {
    parts.timers.At(0, [this] { h_.clock().Advance(100 * kNanosPerMilli); });
    for (int i = 0; i < 10; ++i, ++waiting) {
      parts.inbox.Post([&] {
        h_.clock().Advance(5 * kNanosPerMilli);
        --waiting;
      });
    }
    ASSERT_TRUE(h_.core().RunOnce(0).ok());
  }
  EXPECT_EQ(waiting, 0);
}

TEST_F(LeaderTest, NothingLeavesIfTheWindowClosesDuringTheAppend) {
  const uint64_t request = EnqueueMkdir();
  HoldAdminAnswer();
  log_.on_append = [&] { log_.deposed = true; };
  EXPECT_EQ(h_.core().RunOnce(0).code(), StatusCode::kUnavailable);
  EXPECT_TRUE(DirectoryIsCommitted());
  EXPECT_FALSE(client_->HasReply(request));
  EXPECT_EQ(admin_answer_, StatusCode::kUnavailable);
}

TEST_F(LeaderTest, ADeposedLeaderHandlesNothing) {
  bool handled = false;
  h_.core().inbox().Post([&] { handled = true; });
  log_.deposed = true;
  EXPECT_EQ(h_.core().RunOnce(0).code(), StatusCode::kUnavailable);
  EXPECT_FALSE(handled);
}

TEST_F(LeaderTest, RepliesReadsRecallsAndCommandsWaitWhileTheLogIsFull) {
  h_.SealedFile(*client_, "doomed");
  const uint64_t leased = client_->Create(kRoot, "leased").entry().attr().inode();
  const auto other = h_.NewClient();
  other->Hello();
  const size_t commands = h_.server(1).commands.size();

  log_.outcome = Status(StatusCode::kNoSpace, "full");
  const uint64_t change = EnqueueMkdir();
  const uint64_t read = other->SendGetAttr(kRoot, false);
  other->SendLease(leased, proto::LEASE_WRITE);
  HoldAdminAnswer();
  client_->SendUnlink(kRoot, "doomed");
  EXPECT_FALSE(DirectoryIsCommitted());
  EXPECT_FALSE(client_->HasReply(change));
  EXPECT_FALSE(other->HasReply(read));
  EXPECT_TRUE(client_->recalls.empty());
  EXPECT_EQ(h_.server(1).commands.size(), commands);
  EXPECT_EQ(admin_answer_, StatusCode::kOk) << "the status has to work on a full disk";

  log_.outcome = Status::Ok();
  ASSERT_TRUE(h_.core().RunOnce(0).ok());
  EXPECT_TRUE(DirectoryIsCommitted());
  EXPECT_TRUE(client_->HasReply(change));
  EXPECT_TRUE(other->HasReply(read));
  EXPECT_FALSE(client_->recalls.empty());
  EXPECT_GT(h_.server(1).commands.size(), commands);
}

TEST_F(LeaderTest, ASyncOnAFullLogIsMadeUpForWithTheCommit) {
  h_.publish_durable = false;
  log_.outcome = Status(StatusCode::kNoSpace, "full");
  EnqueueMkdir();
  ASSERT_TRUE(h_.core().RunOnce(0).ok());
  ASSERT_TRUE(h_.core().parts().pipeline.CommitAndSync());
  log_.outcome = Status::Ok();
  ASSERT_TRUE(h_.core().RunOnce(0).ok());
  EXPECT_TRUE(DirectoryIsCommitted());
  EXPECT_EQ(log_.durable_index(), log_.committed_index());
}

TEST_F(LeaderTest, AFailedAppendEndsTheTermWithoutATrace) {
  const auto old_client = client_;
  const uint64_t request = EnqueueMkdir();
  h_.core().parts().pipeline.Write([](MetaTxn* txn) { SetFeatureLevel(txn, kFirstFeatureLevel); });
  HoldAdminAnswer();
  log_.outcome = Status(StatusCode::kIoError, "lost the log");
  EXPECT_EQ(h_.core().RunOnce(0).code(), StatusCode::kIoError);
  EXPECT_EQ(admin_answer_, StatusCode::kIoError);
  log_.outcome = Status::Ok();
  EXPECT_EQ(h_.core().RunOnce(0).code(), StatusCode::kIoError);

  NewTerm();
  EXPECT_FALSE(old_client->HasReply(request));
  EXPECT_FALSE(DirectoryIsCommitted());
  EXPECT_EQ(FeatureLevel(h_.core().txn()), kMaxFeatureLevel);
}

TEST_F(LeaderTest, ANewTermOverTheSameLogKeepsOnlyWhatWasRecorded) {
  const uint64_t sealed = h_.SealedFile(*client_, "sealed").first;
  const uint64_t open = client_->Create(kRoot, "open").entry().attr().inode();
  const SessionId session(client_->session);
  const uint64_t incarnation = h_.core().incarnation();
  client_->GetAttr(sealed, true);
  ASSERT_NE(h_.core().leases().Find(InodeId(sealed), session), nullptr);
  // The term ends while a delete waits for its chunkservers.
  for (uint32_t i = 1; i <= 3; ++i) h_.server(i).mute = true;
  const uint64_t unlink = client_->SendUnlink(kRoot, "sealed");
  ASSERT_FALSE(client_->HasReply(unlink));

  NewTerm();
  EXPECT_GT(h_.core().incarnation(), incarnation);
  EXPECT_FALSE(log_.tail_may_be_missing());
  EXPECT_EQ(h_.core().leases().Find(InodeId(sealed), session), nullptr);
  EXPECT_EQ(h_.core().leases().Writer(InodeId(open)), session);

  EXPECT_EQ(client_->Hello(session.value()).session(), session.value());
  client_->next_number = unlink;
  EXPECT_EQ(CodeOf(client_->Unlink(kRoot, "sealed")), StatusCode::kOk);
  EXPECT_GT(client_->Create(kRoot, "new").entry().attr().inode(), open);
}

}  // namespace
}  // namespace cairn::master
