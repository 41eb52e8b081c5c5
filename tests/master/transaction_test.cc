// Transactions at a master whose disk, clients and chunkservers are under the test's control.
#include <gtest/gtest.h>

#include <array>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "common/features.h"
#include "master/state/fsck.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/store/feature_level.h"
#include "proto/cairn/transactions.pb.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

class TransactionTest : public CoreFixture {
 protected:
  using Step = proto::TransactionStep;

  static Step At(Step::Kind kind, const std::string& path, uint64_t inode = 0) {
    Step step;
    step.set_kind(kind);
    step.set_path(path);
    step.set_inode(inode);
    return step;
  }
  static proto::Request Commit(const std::vector<Step>& steps) {
    proto::TransactionRequest call;
    call.mutable_commit()->set_root(kRoot);
    call.mutable_commit()->mutable_steps()->Add(steps.begin(), steps.end());
    proto::Request request;
    request.set_transaction(call.SerializeAsString());
    return request;
  }
  static proto::Reply Stage(FakeClient& client) {
    proto::Request request;
    request.mutable_create()->set_parent(kRoot);
    request.mutable_create()->set_staged(true);
    client.still_open = true;
    return client.Call(request);
  }
  Step Unchanged(const std::string& name) {
    Step step = At(Step::REQUIRE_VERSION, name, Find(name));
    step.set_generation(LoadInode(h_.core().txn(), InodeId(step.inode()))->generation());
    return step;
  }
  uint64_t Find(const std::string& name) {
    return LoadDentry(h_.core().txn(), kRootInode, name).value_or(proto::DentryRecord()).inode();
  }
  void Reconnect(std::shared_ptr<FakeClient>& client) {
    const auto before = std::exchange(client, h_.NewClient());
    client->next_number = before->next_number;
    client->session = before->session;
    client->SendHello(before->session, {}, before->kept);
  }
};

// A lease from before its quota has an unknown credit, like one from before a failover.
TEST_F(TransactionTest, AMoveIntoAQuotaWaitsForUnknownCredit) {
  for (const std::string name : {"transaction", "rename"}) {
    SCOPED_TRACE(name);
    a_->Call(Commit({At(Step::MKDIR, name)}));
    h_.SealedFile(*a_, name + ".file");
    const uint64_t inode = b_->Create(Find(name), "written", false).entry().attr().inode();
    const proto::Reply lease = b_->Wait(b_->SendLease(inode, proto::LEASE_WRITE, 0, 1));
    h_.Write(lease.layout().chunks(0), 1, 1000);

    proto::QuotasRequest quota;
    quota.set_action(proto::QuotasRequest::SET);
    quota.set_inode(Find(name));
    quota.set_bytes(4096);
    b_->answer_recalls = false;
    h_.core().parts().quota_admin.Answer(quota, [](const auto&) {});
    h_.Advance(500);
    b_->answer_recalls = true;
    ASSERT_FALSE(b_->recalls.empty());
    const proto::RecallItem recall = b_->recalls.back();

    Step move = At(Step::RENAME, name + ".file");
    move.set_argument(name + "/file");
    proto::Request request = Commit({move});
    if (name == "rename") {
      request.mutable_rename()->set_parent(kRoot);
      request.mutable_rename()->set_name(move.path());
      request.mutable_rename()->set_new_parent(Find(name));
      request.mutable_rename()->set_new_name("file");
    }
    const uint64_t number = a_->Send(request);
    h_.Advance(500);
    EXPECT_FALSE(a_->HasReply(number));
    const proto::InodeCommit commit =
        h_.SealCommit(inode, recall.number(), lease.layout().chunks(0), 1, 1000, proto::LEASE_NONE);
    b_->AnswerRecall(recall, &commit);
    h_.Advance(500);
    EXPECT_EQ(CodeOf(a_->Wait(number)), StatusCode::kQuotaExceeded);
  }
}

TEST_F(TransactionTest, IsAnsweredWhenDurableAndOnceAcrossARestart) {
  h_.publish_durable = false;
  proto::Request request = Commit({At(Step::MKDIR, "d")});
  request.set_number(a_->Send(request));
  ASSERT_NE(Find("d"), 0U);
  EXPECT_FALSE(a_->HasReply(request.number()));
  h_.publish_durable = true;
  const proto::Reply first = a_->Wait(request.number());
  h_.RestartMaster();
  Reconnect(a_);
  Reconnect(b_);
  const proto::Reply second = a_->Call(request);
  EXPECT_EQ(CodeOf(second), StatusCode::kOk);
  EXPECT_EQ(second.transaction(), first.transaction());
}

TEST_F(TransactionTest, ComesBackWholeAfterALossOfPower) {
  h_.KeepDisk();
  h_.publish_durable = false;
  const uint64_t staged = Stage(*a_).entry().attr().inode();
  proto::Request request = Commit({At(Step::MKDIR, "d"), At(Step::PUT, "f", staged)});
  request.set_number(a_->Send(request));
  const uint64_t directory = Find("d");
  h_.LosePower();
  h_.publish_durable = true;
  ASSERT_EQ(Find("f"), 0U);
  Reconnect(a_);
  Reconnect(b_);
  EXPECT_EQ(CodeOf(a_->Call(request)), StatusCode::kOk);
  EXPECT_EQ(Find("d"), directory);
  EXPECT_EQ(Find("f"), staged);
}

TEST_F(TransactionTest, IsNotReplayedOnOtherFiles) {
  const uint64_t first = b_->Create(kRoot, "f", false).entry().attr().inode();
  h_.KeepDisk();
  h_.publish_durable = false;
  b_->Unlink(kRoot, "f");
  b_->Create(kRoot, "f", false);
  proto::Request request = Commit({At(Step::MKDIR, "d"), At(Step::UNLINK, "f")});
  request.set_number(a_->Send(request));
  ASSERT_EQ(Find("f"), 0U);
  h_.LosePower();
  h_.publish_durable = true;
  b_->kept.clear();
  Reconnect(a_);
  Reconnect(b_);
  EXPECT_EQ(CodeOf(a_->Call(request)), StatusCode::kNotFound);
  EXPECT_EQ(Find("f"), first);
  EXPECT_EQ(Find("d"), 0U);
}

TEST_F(TransactionTest, ChangesNothingWithoutTheQuorumOfADelete) {
  const uint64_t inode = h_.SealedFile(*a_, "f").first;
  h_.SealedFile(*a_, "g");
  h_.server(1).mute = h_.server(2).mute = true;
  const proto::Request request = Commit({At(Step::MKDIR, "d"), At(Step::UNLINK, "f"), At(Step::UNLINK, "g")});
  const uint64_t number = a_->Send(request);
  h_.Advance(11'000);
  EXPECT_EQ(CodeOf(a_->Wait(number)), StatusCode::kNoQuorum);
  EXPECT_EQ(Find("f"), inode);
  EXPECT_EQ(Find("d"), 0U);
  h_.server(1).AnswerHeld();
  h_.server(2).AnswerHeld();
  const uint64_t again = a_->Send(request);
  h_.Advance(1'000);
  EXPECT_EQ(CodeOf(a_->Wait(again)), StatusCode::kOk);
}

TEST_F(TransactionTest, ChecksItsPreconditionsAgainAfterTheDelete) {
  const uint64_t inode = h_.SealedFile(*a_, "f").first;
  h_.server(1).mute = h_.server(2).mute = true;
  const uint64_t number = a_->Send(Commit({At(Step::REQUIRE_ABSENT, "lock"), At(Step::UNLINK, "f")}));
  b_->Create(kRoot, "lock", false);
  h_.server(1).AnswerHeld();
  EXPECT_EQ(CodeOf(a_->Wait(number)), StatusCode::kConflict);
  EXPECT_EQ(Find("f"), inode);
}

TEST_F(TransactionTest, NoticesTheOverwriteOfAWriterThatDied) {
  const uint64_t inode = h_.SealedFile(*b_, "f").first;
  const Step unchanged = Unchanged("f");
  ASSERT_EQ(CodeOf(a_->Call(Commit({unchanged}))), StatusCode::kOk);
  h_.Write(b_->Wait(b_->SendLease(inode, proto::LEASE_WRITE, 0, 1)).layout().chunks(0), 1, 1000);
  b_->answer_recalls = false;
  const uint64_t number = a_->Send(Commit({unchanged, At(Step::MKDIR, "d")}));
  b_->Goodbye();
  h_.Advance(1'000);
  EXPECT_EQ(CodeOf(a_->Wait(number)), StatusCode::kConflict);
}

TEST_F(TransactionTest, PublishesOnlyWhatItsSessionStagedAndOnlyOnce) {
  const uint64_t staged = Stage(*a_).entry().attr().inode();
  const uint64_t orphan = a_->Create(kRoot, "open", false).entry().attr().inode();
  ASSERT_TRUE(b_->Unlink(kRoot, "open").remove().orphaned());
  const Step put = At(Step::PUT, "f", staged);
  EXPECT_EQ(CodeOf(a_->Call(Commit({At(Step::PUT, "f", orphan)}))), StatusCode::kLeaseLost);
  EXPECT_EQ(CodeOf(b_->Call(Commit({put}))), StatusCode::kLeaseLost);
  EXPECT_EQ(CodeOf(a_->Call(Commit({put, put}))), StatusCode::kLeaseLost);
  EXPECT_EQ(CodeOf(a_->Call(Commit({put}))), StatusCode::kOk);
}

// The client never got the answer, so it neither claims the file nor has it open.
TEST_F(TransactionTest, AStagedFileWhoseCreationIsRepeatedAfterARestartCanBePublished) {
  for (const bool power : {false, true}) {
    proto::Request stage;
    stage.set_number(a_->next_number++);
    stage.mutable_create()->set_parent(kRoot);
    stage.mutable_create()->set_staged(true);
    stage.mutable_create()->set_want_write(true);
    const uint64_t staged = a_->Call(stage).entry().attr().inode();
    h_.KeepDisk();
    power ? h_.LosePower() : h_.RestartMaster();
    for (uint32_t server = 1; server <= 3; ++server) h_.StartServer(server);
    Reconnect(a_);
    Reconnect(b_);
    h_.Advance(2000);
    EXPECT_EQ(a_->Call(stage).entry().attr().inode(), staged);
    EXPECT_EQ(CodeOf(a_->Call(Commit({At(Step::PUT, "f", staged)}))), StatusCode::kOk) << power;
  }
}

TEST_F(TransactionTest, RefusesWhatItCannotTake) {
  const Step absent = At(Step::REQUIRE_ABSENT, "f");
  EXPECT_EQ(CodeOf(a_->Call(Commit(std::vector(129, absent)))), StatusCode::kInvalidArgument);
  EXPECT_EQ(CodeOf(a_->Call(Commit({At(Step::UNSPECIFIED, "f")}))), StatusCode::kNotSupported);
  proto::Request garbage;
  garbage.set_transaction("\xff");
  EXPECT_EQ(CodeOf(a_->Call(garbage)), StatusCode::kMalformed);
  h_.core().parts().pipeline.Write([](MetaTxn* txn) { SetFeatureLevel(txn, kLibraryFeatureLevel - 1); });
  EXPECT_EQ(CodeOf(a_->Call(Commit({absent}))), StatusCode::kNotSupported);
  EXPECT_EQ(CodeOf(Stage(*a_)), StatusCode::kNotSupported);
}

TEST_F(TransactionTest, RandomStepsLeaveTheMetadataConsistent) {
  std::mt19937 random(40);
  const auto path = [&] {
    const std::array<const char*, 8> parts{"/a", "/b", "/c", "a", "b", "/..", "/.", "/"};
    std::string made = parts[random() % 5];
    while (random() % 3 == 0) made += parts[random() % parts.size()];
    return made;
  };
  int committed = 0;
  for (int round = 0; round < 600; ++round) {
    std::vector<Step> steps(1 + random() % 3);
    for (Step& step : steps) {
      const auto kind = static_cast<Step::Kind>(Step::PUT + random() % 7);
      step = At(kind, path(), kind == Step::PUT ? Stage(*a_).entry().attr().inode() : 0);
      step.set_argument(path());
    }
    committed += CodeOf(a_->Call(Commit(steps))) == StatusCode::kOk ? 1 : 0;
  }
  EXPECT_GT(committed, 30);
  std::string cursor;
  do {
    const auto page = CheckPage(h_.core().txn(), kRootInode, cursor, 1000);
    ASSERT_TRUE(page.ok());
    ASSERT_EQ(page->problems_size(), 0) << page->ShortDebugString();
    cursor = page->cursor();
  } while (!cursor.empty());
}

}  // namespace
}  // namespace cairn::master
