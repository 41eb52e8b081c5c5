#include <gtest/gtest.h>

#include <string>

#include "proto/cairn/feed.pb.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

class FeedRequests : public CoreFixture {
 protected:
  void SetUp() override {
    CoreFixture::SetUp();
    ASSERT_EQ(CodeOf(b_->Wait(Ask(proto::FeedRequest::ENABLE))), StatusCode::kOk);
  }

  uint64_t Ask(proto::FeedRequest::Action action, const std::string& path = "/") {
    proto::FeedRequest request;
    request.set_action(action);
    request.set_path(path);
    request.set_wait_ms(500);
    proto::Request envelope;
    envelope.mutable_credentials()->set_groups_known(true);
    envelope.set_feed(request.SerializeAsString());
    return b_->Send(envelope);
  }
};

TEST_F(FeedRequests, AChangeEndsThePollOnlyOnceItIsDurable) {
  const uint64_t poll = Ask(proto::FeedRequest::READ);
  h_.publish_durable = false;
  a_->Create(kRoot, "file");
  h_.Advance(50);
  EXPECT_FALSE(b_->HasReply(poll));
  h_.SyncLog();
  h_.Settle();
  proto::FeedReply reply;
  ASSERT_TRUE(reply.ParseFromString(b_->Wait(poll).feed()));
  ASSERT_EQ(reply.changes_size(), 1);
  EXPECT_EQ(reply.changes(0).path(), "/file");
}

TEST_F(FeedRequests, AFlushRecallsOnlyWatchedFiles) {
  const uint64_t watched = a_->Create(kRoot, "watched").entry().attr().inode();
  a_->Create(kRoot, "other");
  a_->answer_recalls = false;
  Ask(proto::FeedRequest::FLUSH, "/watched");
  ASSERT_EQ(a_->recalls.size(), 1U);
  EXPECT_EQ(a_->recalls[0].inode(), watched);
}

TEST_F(FeedRequests, OnlyPlainPathsAreTaken) {
  for (const char* path : {"", "a", "//", "/a/", "/a/../b", "/."})
    EXPECT_EQ(CodeOf(b_->Wait(Ask(proto::FeedRequest::READ, path))), StatusCode::kInvalidArgument) << path;
}

}  // namespace
}  // namespace cairn::master
