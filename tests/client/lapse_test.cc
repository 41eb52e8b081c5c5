// What programs are told when a session lapses or ends, and how waits count their time.
#include <gtest/gtest.h>

#include <chrono>
#include <memory>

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
  EXPECT_EQ(client_->Close(file_.handle).code(), StatusCode::kIoError);
}

TEST_P(LostAttributesTest, FailTheNextFsyncOfAFileThatWasClosed) {
  ASSERT_TRUE(client_->Close(file_.handle).ok());
  LoseSession();
  const Handle again = client_->Open(root, file_.entry.attr.inode, {.read = true}).value();
  EXPECT_EQ(client_->Fsync(again, false).code(), StatusCode::kIoError);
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
