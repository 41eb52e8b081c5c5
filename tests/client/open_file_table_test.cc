// How the table of open files orders opens against removals, and how long it keeps a file.
#include "client/files/open_file_table.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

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
  WrittenFileSet written;
  OpenFileTable table{&written, &clock};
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

TEST_F(OpenFileTableTest, AClosedFileStaysUntilWriteBackIsDoneWithIt) {
  const FilePtr file = Open();
  written.Mark(file);
  ASSERT_TRUE(table.Release(*file).last);
  {
    MutexLock lock(file->mu);
    file->written = false;  // committed, but its lease has yet to be lowered
  }
  table.DropIfUnused(file);
  EXPECT_EQ(table.Find(inode), file);
  written.ForgetIfCommitted(*file);
  table.DropIfUnused(file);
  EXPECT_EQ(table.Find(inode), nullptr);
}

TEST_F(OpenFileTableTest, ADroppedEntryDoesNotTakeItsSuccessorFromWriteBack) {
  const FilePtr dropped = Open();
  ASSERT_TRUE(table.Release(*dropped).last);
  table.DropIfUnused(dropped);
  const FilePtr successor = Open();
  ASSERT_NE(successor, dropped);
  written.Mark(successor);

  written.ForgetIfCommitted(*dropped);
  EXPECT_EQ(written.Files(), std::vector{successor});
  written.Forget(*dropped);
  EXPECT_EQ(written.Files(), std::vector{successor});
}

}  // namespace
}  // namespace cairn::client::testing
