// The size of a file whose writer vanishes during an append over three chunks.
#include <tuple>
#include <vector>

#include "master/state/keys.h"
#include "master/state/records.h"
#include "master/store/feature_level.h"
#include "tests/state/chunk_fixture.h"

namespace cairn::master {
namespace {

class SpanningAppendTest : public ChunkTest {
 protected:
  static constexpr uint64_t kChunk = kMinChunkBytes;
  static constexpr uint64_t kBegin = kChunk - 300;
  static constexpr uint64_t kEnd = 2 * kChunk + 700;

  SpanningAppendTest() {
    proto::InodeRecord file = *LoadInode(fs_.txn(), file_);
    file.set_chunk_bytes(kChunk);
    SaveInode(&fs_.txn(), file_, file);
    EXPECT_TRUE(fs_.Announce(file_, lease_, 1, 2).ok());
  }
  ApplyResult Declare(uint64_t begin = kBegin, uint64_t end = kEnd, int copies = 1) {
    proto::InodeCommit commit = CommitOf();
    for (int i = 0; i < copies; ++i) {
      proto::SpanningAppend* append = commit.add_spanning_appends();
      append->set_begin(begin);
      append->set_end(end);
    }
    return fs_.WriteBack({commit});
  }
  // Recovery finds these lengths, in this order of chunks. Returns the file's size.
  uint64_t Recover(const std::vector<std::tuple<uint64_t, uint64_t>>& lengths) {
    fs_.CloseSession(kSession);
    for (const auto& [index, length] : lengths) {
      const ChunkId chunk = *ChunkAtIndex(fs_.txn(), file_, index);
      const proto::Stamp base = MakeStamp(Record(chunk).epoch(), 9);
      proto::ActivateConfigurationCmd op = Activation(chunk, Begin(chunk), base, length, true);
      op.set_vanished_writer(true);
      op.set_never_begun(length == 0);
      EXPECT_TRUE(Activate(op).ok());
      EXPECT_TRUE(CheckRecord(fs_.txn(), FsckRecord(Family::kInodes, keys::Inode(file_))).empty());
    }
    EXPECT_FALSE(WriteLeaseOf(fs_.txn(), file_));
    return fs_.Attr(file_).size();
  }
};

TEST_F(SpanningAppendTest, ACompleteOneStays) {
  ASSERT_TRUE(Declare().ok());
  EXPECT_EQ(Recover({{1, kChunk}, {2, 700}, {0, kChunk}}), kEnd);
  EXPECT_EQ(master::LayoutOf(chunk_, Record(chunk_)).length(), kChunk);
}

TEST_F(SpanningAppendTest, OneThatEndsWithItsChunkStays) {
  ASSERT_TRUE(Declare(kBegin, 2 * kChunk).ok());
  EXPECT_EQ(Recover({{0, kChunk}, {1, kChunk}, {2, 0}}), 2 * kChunk);
}

TEST_F(SpanningAppendTest, OneWithoutItsLastPartIsRemoved) {
  ASSERT_TRUE(Declare().ok());
  EXPECT_EQ(Recover({{1, kChunk}, {2, 0}, {0, kChunk}}), kBegin);
  EXPECT_EQ(master::LayoutOf(chunk_, Record(chunk_)).length(), kBegin);
  EXPECT_FALSE(ChunkAtIndex(fs_.txn(), file_, 1));
}

TEST_F(SpanningAppendTest, TheSealOfItsFirstPartDoesNotKeepIt) {
  ASSERT_TRUE(Declare().ok());
  proto::InodeCommit commit = CommitOf();
  AddSeal(&commit, chunk_, MakeStamp(Record(chunk_).epoch(), 1), kChunk, {1, 2, 3});
  ASSERT_TRUE(fs_.WriteBack({commit}).ok());
  EXPECT_EQ(Recover({{1, 0}, {2, 0}}), kBegin);
}

TEST_F(SpanningAppendTest, ADeclarationAloneDoesNotGrowTheFile) {
  ASSERT_TRUE(Declare().ok());
  EXPECT_EQ(Recover({{0, 5000}, {1, 0}, {2, 0}}), 5000u);
}

TEST_F(SpanningAppendTest, ATruncatedOneDoesNotHideLaterWrites) {
  ASSERT_TRUE(Declare().ok());
  ASSERT_TRUE(fs_.Truncate(file_, 100, /*shrink_seq=*/2).ok());
  EXPECT_EQ(Recover({{0, kChunk}}), kChunk);
}

TEST_F(SpanningAppendTest, NothingIsStoredBelowItsFeatureLevel) {
  SetFeatureLevel(&fs_.txn(), kLibraryFeatureLevel - 1);
  ASSERT_TRUE(Declare().ok());
  EXPECT_EQ(Recover({{0, kChunk}, {1, 0}, {2, 0}}), kChunk);
}

TEST_F(SpanningAppendTest, BadDeclarationsAreRefusedAndChangeNothing) {
  ASSERT_TRUE(Declare(kBegin, kEnd, 64).ok());
  EXPECT_EQ(CodeOf(Declare(0, kEnd, 65)), StatusCode::kInvalidArgument);
  EXPECT_EQ(CodeOf(Declare(kEnd, kBegin)), StatusCode::kInvalidArgument);
  EXPECT_EQ(CodeOf(Declare(0, UINT64_MAX)), StatusCode::kInvalidArgument);
  EXPECT_EQ(Recover({{0, kChunk}, {1, 0}, {2, 0}}), kBegin);
}

}  // namespace
}  // namespace cairn::master
