// Clones share chunks until the last reference goes.
#include "master/state/chunks/chunk_refs.h"
#include "master/state/chunks/clones.h"
#include "tests/state/chunk_fixture.h"

namespace cairn::master {
namespace {

class CloneTest : public ChunkTest {
 protected:
  ApplyResult Clone(InodeId target, uint64_t first = 0) {
    proto::LogCommand command = fs_.Command(SessionId(0));
    proto::CloneSlotsCmd* op = command.mutable_clone_slots();
    op->set_source(file_.value());
    op->set_target(target.value());
    op->set_first(first);
    op->set_count(1);
    return fs_.Apply(command);
  }
  void SealAndClone() {
    ASSERT_TRUE(SealAt(5, 10'000, proto::LEASE_NONE).ok());
    ASSERT_TRUE(Clone(copy_).ok());
  }

  const InodeId copy_ = fs_.MustCreate(kRootInode, "copy");
};

TEST_F(CloneTest, TheLastFileOwnsTheChunkAndDeletesIt) {
  SealAndClone();
  ASSERT_TRUE(Clone(copy_).ok());  // a repeat adds no reference
  EXPECT_TRUE(IsFrozen(fs_.txn(), Record(chunk_)));
  const ApplyResult first = fs_.Unlink(kRootInode, "f");
  EXPECT_TRUE(first.effects.chunks_deleting.empty());
  EXPECT_EQ(first.effects.sole_owners, std::vector{copy_});
  EXPECT_FALSE(IsFrozen(fs_.txn(), Record(chunk_)));
  EXPECT_EQ(Dump(fs_.txn()).find(kChunkRefPrefix), std::string::npos);
  EXPECT_EQ(fs_.Unlink(kRootInode, "copy").effects.chunks_deleting, std::vector{chunk_});
}

TEST_F(CloneTest, TheSizeTellsWhereTheNextSliceBegins) {
  ASSERT_TRUE(fs_.Announce(file_, lease_, 7, 1).ok());
  const ChunkId far = *ChunkAtIndex(fs_.txn(), file_, 7);
  proto::InodeCommit commit = CommitOf();
  AddSeal(&commit, far, MakeStamp(Record(far).epoch(), 1), 100, {1, 2, 3});
  ASSERT_TRUE(fs_.WriteBack({commit}).ok());
  SealAndClone();
  EXPECT_EQ(fs_.Attr(copy_).size(), 7 * fs_.Attr(file_).chunk_bytes());
  ASSERT_TRUE(Clone(copy_, 7).ok());
  EXPECT_EQ(ChunkAtIndex(fs_.txn(), copy_, 7), far);
  EXPECT_EQ(fs_.Attr(copy_).size(), fs_.Attr(file_).size());
  EXPECT_EQ(fs_.Attr(copy_).blocks_512(), fs_.Attr(file_).blocks_512());
}

TEST_F(CloneTest, RefusalsChangeNothing) {
  EXPECT_EQ(CodeOf(Clone(copy_)), StatusCode::kBusy);
  ASSERT_TRUE(SealAt(5, 10'000, proto::LEASE_NONE).ok());
  for (size_t i = 1; i < kMaxRefsForClone; ++i)
    ASSERT_TRUE(Clone(fs_.MustCreate(kRootInode, std::to_string(i))).ok());
  const std::string before = Dump(fs_.txn());
  EXPECT_EQ(CodeOf(Clone(copy_)), StatusCode::kTooManyLinks);
  EXPECT_EQ(CodeOf(Clone(file_)), StatusCode::kInvalidArgument);
  EXPECT_EQ(CodeOf(Clone(kRootInode)), StatusCode::kInvalidArgument);
  proto::LogCommand command = fs_.Command(SessionId(0));
  command.mutable_delete_released()->set_chunk(chunk_.value());
  EXPECT_EQ(CodeOf(fs_.Apply(command)), StatusCode::kFailedPrecondition);
  fs_.caller = User(7, 7);
  EXPECT_EQ(CodeOf(Clone(copy_)), StatusCode::kAccessDenied);
  EXPECT_TRUE(Dump(fs_.txn()) == before);
}

TEST_F(CloneTest, ARollbackCorrectsEveryFile) {
  SealAndClone();
  auto activation = Activation(chunk_, Begin(chunk_), MakeStamp(lease_, 2), 100, /*sealed=*/true);
  activation.set_below_seal(true);
  ASSERT_TRUE(Activate(activation).ok());
  for (const InodeId file : {file_, copy_}) EXPECT_EQ(fs_.Attr(file).blocks_512(), 8u);
}

TEST_F(CloneTest, ACloneIsSyncedOnlyUpToTheSeal) {
  SealAndClone();
  proto::InodeCommit commit = CommitOf();
  commit.set_inode(copy_.value());
  commit.set_lease(fs_.Grant(copy_, kSession).reply.leases(0).number());
  commit.add_durable()->set_chunk(chunk_.value());
  for (const uint64_t seq : {5, 6}) {
    *commit.mutable_durable(0)->mutable_stamp() = MakeStamp(lease_, seq);
    EXPECT_EQ(fs_.WriteBack({commit}).ok(), seq == 5);
    EXPECT_EQ(Record(chunk_).durable().seq(), 5u);
  }
}

}  // namespace
}  // namespace cairn::master
