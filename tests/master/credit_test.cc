// Quota credit at a master whose clients and chunkservers are under the test's control.
#include <gtest/gtest.h>

#include <string>

#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

constexpr uint64_t kQuotaBytes = 1 << 20;

class CreditTest : public CoreFixture {
 protected:
  struct Written {
    uint64_t inode = 0;
    proto::Reply lease;
  };

  Written Open(FakeClient& client, const std::string& name) {
    const uint64_t inode = client.Create(kRoot, name, false).entry().attr().inode();
    return {inode, client.Wait(client.SendLease(inode, proto::LEASE_WRITE, 0, 1))};
  }
  static uint64_t Ask(FakeClient& client, const Written& file, uint64_t bytes) {
    proto::Request request;
    request.mutable_credit()->set_inode(file.inode);
    request.mutable_credit()->set_lease(file.lease.leases(0).number());
    request.mutable_credit()->set_total_bytes(bytes);
    request.mutable_credit()->set_needed_bytes(bytes);
    return client.Send(request);
  }
  uint64_t Room() { return h_.core().parts().credits.RoomIn({kRootInode}).bytes; }
};

TEST_F(CreditTest, ARequestDoesNotWriteOffARecoveryThatItHasNotWaitedFor) {
  proto::QuotasRequest quota;
  quota.set_action(proto::QuotasRequest::SET);
  quota.set_inode(kRoot);
  quota.set_bytes(kQuotaBytes);
  h_.core().parts().quota_admin.Answer(quota, [](const auto&) {});
  h_.Advance(1'000);
  Open(*b_, "slow");
  b_->answer_recalls = false;
  const uint64_t request = Ask(*a_, Open(*a_, "waiting"), 2 * kQuotaBytes);
  h_.Advance(100);
  ASSERT_FALSE(a_->HasReply(request));

  const auto dying = h_.NewClient();
  dying->Hello();
  const Written late = Open(*dying, "late");
  ASSERT_GE(dying->Wait(Ask(*dying, late, kQuotaBytes / 2)).credit().total_bytes(), kQuotaBytes / 2);
  h_.Write(late.lease.layout().chunks(0), 1, kQuotaBytes / 2);
  for (uint32_t server = 1; server <= 3; ++server) h_.server(server).mute = true;
  dying->Goodbye();
  h_.Advance(100);

  const proto::RecallItem recall = b_->recalls.back();
  proto::InodeCommit nothing;
  nothing.set_inode(recall.inode());
  nothing.set_lease(recall.number());
  b_->AnswerRecall(recall, &nothing);
  h_.Advance(2'500);
  EXPECT_EQ(CodeOf(a_->Wait(request)), StatusCode::kQuotaExceeded);
  EXPECT_LE(Room(), kQuotaBytes / 2);
}

}  // namespace
}  // namespace cairn::master
