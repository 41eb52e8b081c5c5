// A command's files are synced with all disks, and singly only if that proves nothing.
#include "cli/copy/unsynced_files.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "tests/fake_client/fake_client.h"

namespace cairn::cli {
namespace {

class UnsyncedFilesTest : public ::testing::Test {
 protected:
  void Add(int count) {
    for (int i = 0; i < count; ++i) {
      const auto file = client_.Create({}, kRootInode, std::to_string(made_++), {}, {.write = true});
      ASSERT_TRUE(file.ok() && client_.Close(file->handle).ok());
      unsynced_.Add(file->entry.attr.inode, 1);
    }
  }

  const Status hung_{StatusCode::kUnavailable, "a disk of cs4 is hung"};
  const std::shared_ptr<testing::FakeCluster> cluster_ = std::make_shared<testing::FakeCluster>();
  testing::FakeClient client_{cluster_};
  UnsyncedFiles unsynced_{&client_, {}, /*max_chunks=*/40};
  int made_ = 0;
};

TEST_F(UnsyncedFilesTest, HealthyServersAreSyncedOnce) {
  Add(30);
  EXPECT_TRUE(unsynced_.Sync().ok());
  EXPECT_EQ(cluster_->Calls("sync_everything"), 1);
  EXPECT_EQ(cluster_->Calls("fsync"), 0);
}

TEST_F(UnsyncedFilesTest, WithASickServerEachFileIsSyncedHoweverManyThereAre) {
  cluster_->Fail("sync_everything", hung_, 100);
  Add(100);
  EXPECT_EQ(cluster_->Calls("fsync"), 80);
  EXPECT_TRUE(unsynced_.Sync().ok());
  EXPECT_EQ(cluster_->Calls("fsync"), 100);
}

TEST_F(UnsyncedFilesTest, ASilentServerIsNotWaitedFor) {
  cluster_->Hold("sync_everything");
  Add(3);
  EXPECT_TRUE(unsynced_.Sync().ok());
  EXPECT_EQ(cluster_->Calls("fsync"), 3);
}

TEST_F(UnsyncedFilesTest, OneFileWithoutItsQuorumFailsTheSync) {
  cluster_->Fail("sync_everything", hung_);
  cluster_->Fail("fsync", {StatusCode::kNoQuorum, "sync refused"});
  Add(30);
  EXPECT_EQ(unsynced_.Sync().code(), StatusCode::kNoQuorum);
}

TEST_F(UnsyncedFilesTest, ALossThatAnEarlySyncMetIsReportedAtTheEnd) {
  cluster_->Fail("sync_everything", {StatusCode::kIoError, "a power cut took a write"});
  Add(100);
  EXPECT_EQ(unsynced_.Sync().code(), StatusCode::kIoError);
}

}  // namespace
}  // namespace cairn::cli
