// A member that was away is taken back into a chunk that is being written: its writer asks for it, and goes on.
#include <gtest/gtest.h>

#include "master/repair/repair_manager.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

class CoreTakeBackTest : public CoreFixture {
 protected:
  // One member is away while the chunk's writer goes on.
  void SetUp() override {
    CoreFixture::SetUp();
    const proto::Reply created = a_->Create(kRoot, "f");
    inode_ = created.entry().attr().inode();
    layout_ = created.entry().layout(0);
    h_.Write(layout_, 1, 1000);
    two_ = {layout_.members(0), layout_.members(1)};
    away_ = h_.IndexOf(layout_.members(2));
    h_.StopServer(away_);
    h_.Write(layout_, 3, 3000, two_);
  }
  proto::Request Trouble(bool take_back) {
    proto::Request request;
    proto::ChunkTroubleOp* op = request.mutable_chunk_trouble();
    op->set_inode(inode_);
    op->set_chunk(layout_.chunk());
    op->set_epoch(layout_.epoch());
    auto* member = op->add_members();
    member->set_server(layout_.members(2));
    if (!take_back) *member->mutable_status() = ToProto(Status(StatusCode::kUnavailable, "no answer"));
    return request;
  }
  Stamp Accepted(uint32_t index) { return h_.replicas(index).Find(ChunkId(layout_.chunk()))->state.accepted; }

  uint64_t inode_ = 0;
  proto::ChunkLayout layout_;
  std::vector<uint32_t> two_;
  uint32_t away_ = 0;
};

TEST_F(CoreTakeBackTest, TheMemberIsBroughtToTheBaseAndTheWriterKeepsItsLease) {
  h_.StartServer(away_);
  EXPECT_EQ(CodeOf(a_->Call(Trouble(false))), StatusCode::kOk);
  h_.Advance(1'000);
  EXPECT_EQ(h_.core().repair().counters().below_policy, 1u);
  const proto::Reply reply = a_->Call(Trouble(true));
  ASSERT_EQ(CodeOf(reply), StatusCode::kOk) << reply.status().message();
  ASSERT_EQ(reply.layout().chunks_size(), 1);
  const proto::ChunkLayout& next = reply.layout().chunks(0);
  EXPECT_GT(next.epoch(), layout_.epoch());
  EXPECT_EQ(std::vector<uint32_t>(next.members().begin(), next.members().end()),
            std::vector<uint32_t>(layout_.members().begin(), layout_.members().end()));
  EXPECT_EQ(next.base().seq(), 3u);
  EXPECT_EQ(Accepted(away_), (Stamp{Epoch(next.epoch()), 3}));
  EXPECT_EQ(Record(layout_.chunk()).state(), proto::CHUNK_OPEN);
  // It goes on with all three. What is still said of the epoch before is settled, and nobody recalls the lease for it.
  h_.Write(next, 2, 4000);
  EXPECT_EQ(CodeOf(a_->Call(Trouble(false))), StatusCode::kOk);
  h_.Advance(8'000);
  EXPECT_TRUE(a_->recalls.empty());
  EXPECT_EQ(h_.core().repair().counters().below_policy, 0u);
  EXPECT_EQ(CodeOf(a_->Call(Trouble(true))), StatusCode::kOk) << "asked again, because the answer was lost";
  EXPECT_EQ(Record(layout_.chunk()).epoch(), next.epoch());
}

// It cannot know whether the writer has begun the chunk, nor whether a seal is on its way: both would be cut off.
TEST_F(CoreTakeBackTest, TheMasterBeginsNothingByItself) {
  const proto::ChunkLayout unbegun = a_->Create(kRoot, "g").entry().layout(0);
  EXPECT_EQ(CodeOf(a_->Call(Trouble(false))), StatusCode::kOk);
  h_.StartServer(away_);
  EXPECT_EQ(CodeOf(a_->Call(Trouble(false))), StatusCode::kOk);
  h_.Advance(4'000);
  EXPECT_TRUE(a_->reconfigured.empty());
  for (const proto::ChunkLayout& chunk : {layout_, unbegun}) {
    EXPECT_EQ(Record(chunk.chunk()).epoch(), chunk.epoch());
    EXPECT_EQ(Record(chunk.chunk()).pending_epoch(), 0u);
  }
  // The seal that was on its way is taken.
  const proto::InodeCommit commit = h_.SealCommit(inode_, layout_.epoch(), layout_, 3, 3000, proto::LEASE_WRITE, two_);
  proto::Request request;
  *request.mutable_write_back()->add_commits() = commit;
  EXPECT_EQ(CodeOf(a_->Call(request)), StatusCode::kOk);
}

TEST_F(CoreTakeBackTest, AMemberThatIsLateIsWaitedForASecondAndNoLonger) {
  h_.StartServer(away_, /*mute=*/true);
  const uint64_t asked = a_->Send(Trouble(true));
  h_.Advance(600);
  EXPECT_FALSE(a_->HasReply(asked));
  h_.Advance(600);
  const proto::Reply reply = a_->Wait(asked);
  ASSERT_EQ(CodeOf(reply), StatusCode::kOk) << reply.status().message();
  EXPECT_EQ(reply.layout().chunks(0).members_size(), 3);
  EXPECT_EQ(Record(layout_.chunk()).pending_epoch(), 0u);
  h_.Write(reply.layout().chunks(0), 2, 4000, two_);
}

TEST_F(CoreTakeBackTest, WhileTheLeaseIsRecalledOrTheServerIsDownNothingIsBegun) {
  EXPECT_EQ(CodeOf(a_->Call(Trouble(true))), StatusCode::kBusy) << "it is down";
  h_.StartServer(away_);
  a_->answer_recalls = false;
  b_->SendLease(inode_, proto::LEASE_READ);
  ASSERT_FALSE(a_->recalls.empty());
  EXPECT_EQ(CodeOf(a_->Call(Trouble(true))), StatusCode::kBusy) << "it is about to be sealed";
  EXPECT_EQ(Record(layout_.chunk()).epoch(), layout_.epoch());
  EXPECT_EQ(Record(layout_.chunk()).pending_epoch(), 0u);
}

// The copy would take as long as what the writer did not wait for.
TEST_F(CoreTakeBackTest, NoWriterIsStoppedForACopyToAServerThatIsTooSlow) {
  h_.StartServer(away_);
  proto::Request report = Trouble(false);
  *report.mutable_chunk_trouble()->mutable_members(0)->mutable_status() = ToProto(Status(StatusCode::kResourceExhausted, "too slow"));
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(CodeOf(a_->Call(report)), StatusCode::kOk);
    h_.Advance(2'000);
  }
  EXPECT_TRUE(a_->recalls.empty());
  EXPECT_EQ(h_.core().repair().counters().below_policy, 1u);
  h_.Advance(40'000);  // nobody says so any more
  EXPECT_FALSE(a_->recalls.empty());
}

}  // namespace
}  // namespace cairn::master
