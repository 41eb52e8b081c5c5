#include "master/tails/tail_connections.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "tests/replicated_log/model_tail.h"

namespace cairn::master {
namespace {

class TailConnectionsTest : public testing::Test {
 protected:
  TailConnectionsTest() {
    disk_.id = 7;
    for (int look = 0; look < 2; ++look) witness_.Renew({}, TailLayout::kSectors);
    witness_.Lead({});
  }

  // The leader's own reply. The other witness was never reached.
  Result<proto::TailReply> Call(TailConnections& links, int64_t timeout_ms) {
    proto::TailRequest request;
    request.mutable_piece()->set_data("piece");
    TailLinks::Replies got;
    links.Call({"other", "own"}, request, timeout_ms * kNanosPerMilli,
               [&](const TailLinks::Replies& replies) {
                 got = replies;
                 ++ended_;
               })();
    EXPECT_EQ(got.at(0).code(), StatusCode::kUnavailable);
    return got.at(1);
  }

  ModelTail disk_;
  Witness witness_{&disk_, {}, 16};
  const TailConnections::Options options_{"own", &witness_, nullptr, [] { return false; }};
  std::atomic<int> ended_{0};
};

TEST_F(TailConnectionsTest, AHungDiskOfTheLeaderCostsATimeoutAndItsLateReplyIsDropped) {
  std::promise<void> thaw;
  disk_.wait = [thawed = thaw.get_future().share()] {
    thawed.wait();
    return true;
  };
  int calls = 0;
  {
    TailConnections links(options_);
    for (; calls < 3; ++calls) EXPECT_EQ(Call(links, 5).code(), StatusCode::kTimeout);
    thaw.set_value();
    Result<proto::TailReply> reply = Status(StatusCode::kTimeout, "not asked yet");
    for (; !reply.ok(); ++calls) reply = Call(links, 200);
    EXPECT_EQ(reply->tail(), disk_.id);
  }
  EXPECT_EQ(ended_, calls);
}

}  // namespace
}  // namespace cairn::master
