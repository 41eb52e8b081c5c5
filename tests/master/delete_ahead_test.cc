// Tombstones that are prepared before anybody asks for them: fewer commands, and nothing else is different.
#include <gtest/gtest.h>

#include "master/requests/delete_ahead.h"
#include "master/state/chunk_queries.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

class DeleteAheadTest : public CoreFixture {
 protected:
  static constexpr int kFiles = 40;

  std::string Name(int i) { return "f" + std::to_string(i); }
  void Make(int files = kFiles) {
    for (int i = 0; i < files; ++i) {
      const auto [inode, layout] = h_.SealedFile(*a_, Name(i));
      inodes_.push_back(inode);
      chunks_.push_back(ChunkId(layout.chunk()));
    }
    h_.Advance(3000);  // leases go
  }
  size_t Commands() {
    size_t commands = 0;
    for (uint32_t i = 1; i <= 3; ++i) commands += h_.server(i).commands.size();
    return commands;
  }
  int Tombstones(ChunkId chunk) {
    int tombstones = 0;
    for (uint32_t i = 1; i <= 3; ++i) {
      const auto* replica = h_.replicas(i).Find(chunk);
      if (replica != nullptr && replica->state.tombstone) ++tombstones;
    }
    return tombstones;
  }
  size_t Prepared() { return h_.core().delete_ahead().prepared(); }

  std::vector<uint64_t> inodes_;
  std::vector<ChunkId> chunks_;
};

TEST_F(DeleteAheadTest, FilesThatAreRemovedInTurnShareTheirCommands) {
  Make();
  const size_t before = Commands();
  for (int i = 0; i < kFiles; ++i) {
    ASSERT_EQ(CodeOf(b_->Unlink(kRoot, Name(i))), StatusCode::kOk) << i;
    ASSERT_GE(Tombstones(chunks_[i]), 2) << "committed without a quorum of tombstones";
  }
  EXPECT_LT(Commands() - before, size_t{3 * kFiles / 3});
  h_.Advance(4000);
  for (ChunkId chunk : chunks_) EXPECT_FALSE(ChunkRecordOf(h_.core().txn(), chunk));
}

TEST_F(DeleteAheadTest, AlsoInTheOrderOfTheListing) {
  Make();
  const size_t before = Commands();
  for (int i = kFiles - 1; i >= 0; --i) ASSERT_EQ(CodeOf(b_->Unlink(kRoot, Name(i))), StatusCode::kOk) << i;
  EXPECT_LT(Commands() - before, size_t{3 * kFiles / 3});
}

TEST_F(DeleteAheadTest, AlsoWhenSeveralDirectoriesTakeTurns) {
  constexpr int kDirectories = 8;
  constexpr int kAll = kDirectories * 128;
  Make(kAll);
  std::vector<uint64_t> directories;
  for (int i = 0; i < kAll; ++i) {
    proto::Request request;
    request.mutable_mkdir()->set_parent(kRoot);
    request.mutable_mkdir()->set_name("d" + Name(i));
    if (i < kDirectories) directories.push_back(a_->Call(request).entry().attr().inode());
    request.mutable_rename()->set_parent(kRoot);
    request.mutable_rename()->set_name(Name(i));
    request.mutable_rename()->set_new_parent(directories[i % kDirectories]);
    request.mutable_rename()->set_new_name(Name(i));
    ASSERT_EQ(CodeOf(a_->Call(request)), StatusCode::kOk);
  }
  int unprepared = 0;
  for (int i = kAll - 1; i >= 0; --i) {
    unprepared += Tombstones(chunks_[i]) == 0;
    ASSERT_EQ(CodeOf(a_->Unlink(directories[i % kDirectories], Name(i))), StatusCode::kOk) << i;
  }
  EXPECT_LT(unprepared, kAll / 4);
}

TEST_F(DeleteAheadTest, WhatWasRemovedBeforeDoesNotHideWhatFollows) {
  Make(220);
  for (int i = 20; i < 190; ++i) ASSERT_EQ(CodeOf(a_->Unlink(kRoot, Name(i))), StatusCode::kOk) << i;
  h_.Advance(4000);
  ASSERT_EQ(Prepared(), 0u);
  for (int i = 0; i < 20; ++i) ASSERT_EQ(CodeOf(b_->Unlink(kRoot, Name(i))), StatusCode::kOk) << i;
  EXPECT_GT(Prepared(), 0u);
}

TEST_F(DeleteAheadTest, WhatIsNotRemovedAfterAllLosesItsTombstones) {
  Make();
  for (int i = 0; i < 4; ++i) ASSERT_EQ(CodeOf(b_->Unlink(kRoot, Name(i))), StatusCode::kOk);
  ASSERT_GT(Prepared(), 0u);
  ASSERT_EQ(Tombstones(chunks_[5]), 3);
  h_.Advance(4000);
  EXPECT_EQ(Prepared(), 0u);
  for (int i = 4; i < kFiles; ++i) EXPECT_EQ(Tombstones(chunks_[i]), 0) << i;
  EXPECT_EQ(CodeOf(b_->Lookup(kRoot, Name(5))), StatusCode::kOk);
}

// An abort fences every epoch before it: the one of a writer must come later.
TEST_F(DeleteAheadTest, AWriterGetsAnEpochAboveTheAbort) {
  Make();
  for (int i = 0; i < 4; ++i) ASSERT_EQ(CodeOf(b_->Unlink(kRoot, Name(i))), StatusCode::kOk);
  ASSERT_EQ(Tombstones(chunks_[5]), 3);
  const proto::Reply lease = a_->Wait(a_->SendLease(inodes_[5], proto::LEASE_WRITE, 0, 1));
  ASSERT_EQ(CodeOf(lease), StatusCode::kOk) << lease.status().message();
  ASSERT_EQ(lease.layout().chunks_size(), 1);
  const Epoch epoch(lease.layout().chunks(0).epoch());
  h_.Advance(4000);  // everything that is taken back was taken back
  for (uint32_t i = 1; i <= 3; ++i) {
    const auto* replica = h_.replicas(i).Find(chunks_[5]);
    ASSERT_NE(replica, nullptr);
    EXPECT_LT(replica->state.promised, epoch) << "cs" << i << " refuses the writer";
    EXPECT_FALSE(replica->state.tombstone);
  }
}

TEST_F(DeleteAheadTest, WithoutAQuorumTheUnlinkIsRefusedAsEver) {
  Make();
  for (int i = 0; i < 4; ++i) ASSERT_EQ(CodeOf(b_->Unlink(kRoot, Name(i))), StatusCode::kOk);
  for (uint32_t i = 1; i <= 3; ++i) h_.server(i).mute = true;
  const int next = 4 + static_cast<int>(Prepared());
  for (int i = 4; i < next; ++i) ASSERT_EQ(CodeOf(b_->Unlink(kRoot, Name(i))), StatusCode::kOk) << "prepared before";
  const uint64_t unlink = b_->SendUnlink(kRoot, Name(next));
  h_.Advance(9'000);
  EXPECT_FALSE(b_->HasReply(unlink));
  h_.Advance(2'000);
  EXPECT_EQ(CodeOf(b_->Wait(unlink)), StatusCode::kNoQuorum);
  EXPECT_EQ(CodeOf(b_->Lookup(kRoot, Name(next))), StatusCode::kOk);
}

}  // namespace
}  // namespace cairn::master
