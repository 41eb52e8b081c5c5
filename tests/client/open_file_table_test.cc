// How the table of open files orders opens against removals, and how long it keeps a file.
#include "client/files/open_file_table.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "client/files/written_file_set.h"
#include "tests/client/fake_file_data.h"

namespace cairn::client::testing {
namespace {

class OpenFileTableTest : public ::testing::Test {
 protected:
  OpenFileTableTest() {
    table.SetDataFactory(
        [this](InodeId id, uint64_t) { return std::make_unique<FakeFileData>(&replicas, id); });
  }
  FilePtr Open() { return table.Open(inode, 1 << 20); }
  bool OpenMustWait(InodeId id) {
    return table.AwaitNotLeaving(id, DeadlineAfter(0)).code() == StatusCode::kTimeout;
  }

  const InodeId inode{7};
  const InodeId other{8};
  ManualClock clock;
  Replicas replicas;
  OpenFileTable table{&clock};
  WrittenFileSet written;
};

TEST_F(OpenFileTableTest, AnOpenWaitsUntilEveryRemovalOfItsFileHasEnded) {
  {
    const auto first = table.LeaveIfClosed(inode);
    EXPECT_TRUE(table.LeaveIfClosed(inode));  // a second removal, which ends at once
    EXPECT_TRUE(OpenMustWait(inode));
    EXPECT_FALSE(OpenMustWait(other));
  }
  EXPECT_FALSE(OpenMustWait(inode));
}

TEST_F(OpenFileTableTest, AnOrphanLeavesAtItsLastClose) {
  const FilePtr file = Open();
  ASSERT_EQ(Open(), file);
  EXPECT_FALSE(table.LeaveIfClosed(inode));
  EXPECT_FALSE(table.MarkOrphan(inode, file.get()));
  EXPECT_FALSE(table.Release(*file).last);
  const auto released = table.Release(*file);
  EXPECT_TRUE(released.orphan);
  EXPECT_TRUE(OpenMustWait(inode));
}

TEST_F(OpenFileTableTest, AFileThatWasOpenedAgainKeepsItsHold) {
  const FilePtr file = Open();
  const auto leaving = table.LeaveOrHold({inode, other});
  EXPECT_EQ(leaving.inodes(), std::vector{other});
  EXPECT_TRUE(table.Release(*file).held_at_master);
}

TEST_F(OpenFileTableTest, AClosedFileStaysWhileAnybodyPinsIt) {
  FilePtr file = Open();
  std::vector<FilePtr> listed = table.All();
  ASSERT_TRUE(table.Release(*file).last);
  file.reset();
  EXPECT_EQ(Open(), listed.front()) << "whoever works through the list must meet the entry that is in use";
  listed.clear();
  EXPECT_EQ(table.Find(inode), nullptr);
}

TEST_F(OpenFileTableTest, AClosedFileStaysUntilWriteBackIsDoneWithIt) {
  written.Mark(Open());
  ASSERT_TRUE(table.Release(*table.Find(inode)).last);
  ASSERT_NE(table.Find(inode), nullptr);
  written.Forget(table.Find(inode));
  EXPECT_EQ(table.Find(inode), nullptr);
}

}  // namespace
}  // namespace cairn::client::testing
