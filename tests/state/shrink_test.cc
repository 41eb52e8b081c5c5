// Truncations within a chunk whose writer vanishes: those that were lost with it count, the others do not count again.
#include <algorithm>

#include "common/checksum.h"
#include "master/state/pending_shrinks.h"
#include "tests/state/chunk_fixture.h"

namespace cairn::master {
namespace {

class ShrinkTest : public ChunkTest {
 protected:
  // The writer is gone, and recovery finds so many mutations and bytes. Returns how many bytes readers see.
  uint64_t Recover(uint64_t seq, uint64_t length) {
    fs_.CloseSession(kSession);
    const uint64_t written_under = Record(chunk_).epoch();
    proto::ActivateConfigurationCmd op = Activation(chunk_, Begin(chunk_), MakeStamp(written_under, seq), length, true);
    op.set_vanished_writer(true);
    const ApplyResult result = Activate(op);
    EXPECT_TRUE(result.ok()) << result.reply.status().message();
    return master::LayoutOf(chunk_, Record(chunk_)).length();
  }
  // Its lease ends without the mutations that it had numbered, and the chunk is opened under another.
  void OpenUnderAnotherLease() {
    ASSERT_TRUE(fs_.WriteBack({CommitOf(proto::LEASE_NONE)}).ok());
    proto::LogCommand grant = fs_.Command(kSession);
    grant.mutable_grant_write_lease()->set_inode(file_.value());
    grant.mutable_grant_write_lease()->set_session(kSession.value());
    grant.mutable_grant_write_lease()->set_count(1);
    ASSERT_TRUE(fs_.Apply(grant).ok());
    ASSERT_NE(Record(chunk_).writer_lease(), 0u);
  }
};

// Found by the simulator (--service --focus 10 --seed 20483 of the first version with files of several chunks): the file went on in the next
// chunk, and what had been cut off came to light in the middle of it.
TEST_F(ShrinkTest, ATruncationThatWentDownWithItsWriterStillCounts) {
  ASSERT_TRUE(fs_.Truncate(file_, 3000, /*shrink_seq=*/5).ok());
  fs_.CloseSession(kSession);
  proto::ActivateConfigurationCmd op = Activation(chunk_, Begin(chunk_), MakeStamp(lease_, 4), 50'000, true);
  op.set_vanished_writer(true);
  ASSERT_TRUE(Activate(op).ok());
  EXPECT_EQ(fs_.Attr(file_).size(), 3000u);
  EXPECT_EQ(Record(chunk_).length(), 50'000u) << "as its replicas have it";
  const proto::ChunkLayout layout = master::LayoutOf(chunk_, Record(chunk_));
  EXPECT_EQ(layout.length(), 3000u);
  EXPECT_GE(layout.allocated_bytes(), layout.length() + kBlockBytes) << "the next writer is told that there is more";

  // Who comes next cuts it with its first mutation. Is that in the chunk when it vanishes as well, all of the chunk counts.
  proto::ActivateConfigurationCmd later = Activation(chunk_, Begin(chunk_), MakeStamp(Record(chunk_).sealed().epoch(), 5), 6000, true);
  later.set_vanished_writer(true);
  ASSERT_TRUE(Activate(later).ok());
  EXPECT_EQ(master::LayoutOf(chunk_, Record(chunk_)).length(), 6000u);
  EXPECT_EQ(fs_.Attr(file_).size(), 6000u);
}

// Found by power cuts of real processes: the first truncation was applied again, over what had been written and synced behind it.
TEST_F(ShrinkTest, ALostTruncationDoesNotBringAnEarlierOneBack) {
  ASSERT_TRUE(fs_.Truncate(file_, 3000, 5).ok());
  ASSERT_TRUE(fs_.Truncate(file_, 8000, 20).ok());
  EXPECT_EQ(Recover(19, 9000), 8000u);
  EXPECT_EQ(fs_.Attr(file_).size(), 8000u);
}

TEST_F(ShrinkTest, TheLowestOfThoseThatWereLostCounts) {
  const std::vector<std::pair<uint64_t, uint64_t>> shrinks = {{3000, 5}, {8000, 10}, {6000, 15}, {7000, 20}, {2000, 25}, {4000, 30}};
  for (size_t told = 1; told <= shrinks.size(); ++told) {
    ASSERT_TRUE(fs_.Truncate(file_, shrinks[told - 1].first, shrinks[told - 1].second).ok());
    for (uint64_t found = 0; found <= 30; ++found) {
      uint64_t expected = 9000;
      for (size_t i = 0; i < told; ++i) expected = shrinks[i].second > found ? std::min(expected, shrinks[i].first) : expected;
      EXPECT_EQ(LengthInFile(Record(chunk_), found, 9000), expected) << told << " truncations, " << found << " mutations";
    }
  }
}

TEST_F(ShrinkTest, ManyOfThemNeitherGrowTheRecordNorHideAWrite) {
  for (uint64_t i = 1; i <= 200; ++i) ASSERT_TRUE(fs_.Truncate(file_, 100 * i, 2 * i).ok());
  EXPECT_LE(Record(chunk_).later_shrinks_size(), 32);
  for (uint64_t i = 1; i <= 200; ++i) EXPECT_GE(LengthInFile(Record(chunk_), 2 * i - 1, 50'000), 100 * i);
  EXPECT_EQ(Recover(399, 50'000), 20'000u);
}

TEST_F(ShrinkTest, NumbersOfAnEarlierLeaseDoNotHideWhatTheNextWriterWrites) {
  ASSERT_TRUE(SealAt(4, 9000).ok());
  ASSERT_TRUE(fs_.Truncate(file_, 3000, 20).ok());
  OpenUnderAnotherLease();
  EXPECT_EQ(LengthInFile(Record(chunk_), 4, 9000), 3000u);
  EXPECT_EQ(Recover(6, 7000), 7000u) << "it cut with 5 and wrote with 6";
}

TEST_F(ShrinkTest, ASealFromBeforeATruncationDoesNotUndoIt) {
  ASSERT_TRUE(fs_.Truncate(file_, 3000, 5).ok());
  ASSERT_TRUE(SealAt(4, 9000).ok());
  EXPECT_EQ(master::LayoutOf(chunk_, Record(chunk_)).length(), 3000u);
  ASSERT_TRUE(fs_.Announce(file_, lease_, 0, 1).ok());
  EXPECT_EQ(Recover(4, 9000), 3000u);
}

TEST_F(ShrinkTest, NumbersCountedFromASealThatWasGivenUpDoNotHideAWrite) {
  ASSERT_TRUE(SealAt(10, 9000).ok());
  proto::ActivateConfigurationCmd back = Activation(chunk_, Begin(chunk_), MakeStamp(Record(chunk_).epoch(), 6), 8000, true);
  back.set_below_seal(true);
  ASSERT_TRUE(Activate(back).ok());
  ASSERT_TRUE(fs_.Truncate(file_, 3000, 11).ok());  // its writer has not heard of that
  ASSERT_TRUE(fs_.Announce(file_, lease_, 0, 1).ok());
  EXPECT_EQ(Recover(9, 7000), 7000u);
}

TEST_F(ShrinkTest, AWriterIsNotToldToCutAgainWhatItsBaseHasCut) {
  ASSERT_TRUE(SealAt(4, 9000).ok());
  ASSERT_TRUE(fs_.Announce(file_, lease_, 0, 1).ok());
  ASSERT_TRUE(fs_.Truncate(file_, 3000, 5).ok());
  ASSERT_TRUE(Activate(Activation(chunk_, Begin(chunk_), MakeStamp(Record(chunk_).epoch(), 6), 7000, false)).ok());
  const proto::ChunkLayout layout = master::LayoutOf(chunk_, Record(chunk_));
  EXPECT_LT(layout.allocated_bytes(), layout.length() + kBlockBytes);
}

TEST_F(ShrinkTest, NumbersStayWhenTheChunkIsOpenedUnderTheSameLease) {
  ASSERT_TRUE(SealAt(4, 9000).ok());
  ASSERT_TRUE(fs_.Truncate(file_, 3000, 20).ok());
  ASSERT_TRUE(fs_.Announce(file_, lease_, 0, 1).ok());
  EXPECT_EQ(Recover(6, 9500), 3000u);
}

}  // namespace
}  // namespace cairn::master
