// What programs are told when a session lapses or ends, and how waits count their time.
#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <memory>
#include <vector>

#include "client/session/wait_limit.h"
#include "tests/client/client_fixture.h"

namespace cairn::client::testing {
namespace {

class LostAttributesTest : public ClientTest, public ::testing::WithParamInterface<SetAttributes> {
 protected:
  void SetUp() override {
    client_ = Connect();
    file_ = client_->Create(root, kRoot, "f", {.mode = 0600}, {.write = true}).value();
    ASSERT_TRUE(client_->SetAttr(root, file_.entry.attr.inode, GetParam()).ok());
  }
  void LoseSession() {
    master.ForgetSessions();
    ASSERT_TRUE(client_->FsyncInode(kRoot).ok());  // answered in the next session
  }

  std::unique_ptr<ClientImpl> client_;
  Created file_;
};

TEST_P(LostAttributesTest, FailTheNextFsyncOnce) {
  LoseSession();
  EXPECT_EQ(client_->Fsync(file_.handle, false).code(), StatusCode::kIoError);
  EXPECT_TRUE(client_->Close(file_.handle).ok());
}

TEST_P(LostAttributesTest, FailACloseThatComesBeforeTheClientKnows) {
  master.SilenceRenewals(true);
  clock.Advance(3'600 * kNanosPerSecond);
  const InterruptScope scope(nullptr, [this, first = true]() mutable {
    if (std::exchange(first, false)) master.ForgetSessions();
  });
  const StatusCode closed = client_->Close(file_.handle).code();
  const bool committed = master.AttrOf(file_.entry.attr.inode.value()).size() != 0;  // by close, just in time
  EXPECT_TRUE(closed == StatusCode::kIoError || (committed && closed == StatusCode::kOk));
}

TEST_P(LostAttributesTest, FailTheNextFsyncOfAFileThatWasClosed) {
  ASSERT_TRUE(client_->Close(file_.handle).ok());
  LoseSession();
  const Handle again = client_->Open(root, file_.entry.attr.inode, {.read = true}).value();
  EXPECT_EQ(client_->Fsync(again, false).ok(), GetParam().size.has_value()) << "close commits a size";
  EXPECT_TRUE(client_->Fsync(again, false).ok());
}

TEST_P(LostAttributesTest, AreNotReportedOnceCommitted) {
  ASSERT_TRUE(client_->Fsync(file_.handle, false).ok());
  LoseSession();
  EXPECT_TRUE(client_->Close(file_.handle).ok());
}

INSTANTIATE_TEST_SUITE_P(SizeModeAndTime, LostAttributesTest,
                         ::testing::Values(SetAttributes{.size = 4096}, SetAttributes{.mode = 0755},
                                           SetAttributes{.mtime = TimeSpec{5, 0}}));

// Plays the handshake itself, so that locks can be decided between a Hello and its reply.
class RevokedDelegationTest : public ClientTest, public SessionObserver {
 protected:
  ResumeClaims Claims(bool) override { return {}; }
  void OnReply(const proto::Request& request, const proto::Reply& reply, bool) override {
    if (request.has_lock() && request.lock().lock().type() == proto::LOCK_UNLOCK)
      unlocked_.push_back(request.lock().lock().owner());
    locks_.OnReply(request, reply);
  }
  void OnRecall(const proto::Recall&) override {}
  void OnReconfigured(const proto::Reconfigured&) override {}
  void OnServers(const google::protobuf::RepeatedPtrField<proto::ServerAddress>&) override {}
  void OnResumed(const proto::HelloReply&, bool, bool) override {}
  void OnSessionLost() override {}
  void TearDown() override { session_.Stop(false); }

  // Each owner has a handle and a byte of its own number.
  void Lock(uint64_t owner, LockKind kind) {
    const auto done = std::make_shared<std::promise<Status>>();
    std::future<Status> outcome = done->get_future();
    const LockRequest request{
        .handle = static_cast<Handle>(owner), .kind = kind, .owner = owner, .start = owner, .end = owner};
    locks_.Run(locks_.Begin(inode_, request, [done](const Status& status) { done->set_value(status); }));
    ASSERT_TRUE(outcome.get().ok());
  }

  const InodeId inode_{master.AddFile(kRoot.value(), "f")};
  const std::unique_ptr<MasterConnector> connector_ = master.Connector();
  std::vector<Handle> lost_;
  std::vector<uint64_t> unlocked_;
  Session session_{{.masters = {"fake:1"}}, connector_.get(), this, &clock};
  LockClient locks_{&session_, 20'000, [this](Handle handle) { lost_.push_back(handle); }, nullptr, 0};
};

TEST_F(RevokedDelegationTest, LocksTakenSinceTheHelloAreLostAndThoseReleasedAreReleasedAtTheMaster) {
  ASSERT_TRUE(session_.Start().ok());
  Lock(1, LockKind::kExclusive);
  Lock(2, LockKind::kExclusive);
  proto::Hello hello;
  locks_.Claims(&hello);
  Lock(2, LockKind::kUnlock);
  Lock(3, LockKind::kExclusive);
  proto::HelloReply reply;
  *reply.mutable_lost_delegations() = hello.delegated_locks();
  locks_.OnResumed(reply, false);
  Lock(4, LockKind::kExclusive);  // answered after the releases
  EXPECT_EQ(lost_, std::vector{static_cast<Handle>(3)});
  EXPECT_EQ(unlocked_, (std::vector<uint64_t>{2, 3}));
}

TEST(UncommittedAttributes, AHoleThatWritesHaveFilledIsNotAtRisk) {
  UncommittedAttributes attributes;
  attributes.OnResized(0, 100);
  attributes.OnWritten(99);
  EXPECT_TRUE(attributes.AtRisk(0));
  attributes.OnWritten(100);
  EXPECT_FALSE(attributes.AtRisk(0));
}

TEST(UncommittedAttributes, TheAnswerToARecallIsAtRiskUntilALaterRenewalIsAnswered) {
  UncommittedAttributes attributes;
  attributes.OnSet({5, 0});
  attributes.OnReturning();
  attributes.OnReturnSent(7);
  EXPECT_TRUE(attributes.AtRisk(7));
  EXPECT_FALSE(attributes.AtRisk(8));
}

TEST(WaitLimit, CountsNeitherAStopNorTheTimeBeforeProgress) {
  const auto at = [](int seconds) { return WaitLimit::Time(std::chrono::seconds(seconds)); };
  WaitLimit limit(at(3), at(0));
  EXPECT_FALSE(limit.Expired(at(1)));
  EXPECT_FALSE(limit.Expired(at(100)));
  limit.NoteProgress(at(101));
  EXPECT_FALSE(limit.Expired(at(102)));
  EXPECT_FALSE(limit.Expired(at(103)));
  EXPECT_TRUE(limit.Expired(at(104)));
}

}  // namespace
}  // namespace cairn::client::testing
