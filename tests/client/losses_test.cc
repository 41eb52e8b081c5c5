// Who hears of lost changes, and what uses a report up.
#include <gtest/gtest.h>

#include <memory>
#include <thread>

#include "tests/client/client_fixture.h"

namespace cairn::client::testing {
namespace {

class LossesTest : public ClientTest {
 protected:
  Handle Open(OpenFlags flags) {
    if (!client_) client_ = Connect();
    return client_->Open(root, inode_, flags).value();
  }
  // Returns a handle whose buffered write is gone.
  Handle Lose() {
    const Handle handle = Open({.write = true});
    EXPECT_TRUE(client_->Write(handle, 0, Bytes("lost")).ok());
    LoseSession();
    EXPECT_TRUE(client_->Seek(handle, 0, /*data=*/true).ok());  // attaches the next lease
    return handle;
  }
  void LoseSession() {
    master.ForgetSessions();
    EXPECT_TRUE(client_->FsyncInode(kRoot).ok());  // answered in the next session
  }
  bool ANewOpenSyncs() {
    const Handle handle = Open({});
    const bool synced = client_->Fsync(handle, /*data_only=*/false).ok();
    EXPECT_TRUE(client_->Close(handle).ok());
    return synced;
  }

  const InodeId inode_{master.AddFile(1, "f")};
  std::unique_ptr<ClientImpl> client_;
};

TEST_F(LossesTest, ALibraryCallerIsToldOnceByWhicheverCall) {
  const Handle handle = Lose();
  EXPECT_TRUE(ANewOpenSyncs()) << "the writer will hear of it";
  EXPECT_EQ(client_->Write(handle, 0, Bytes("x")).code(), StatusCode::kIoError);
  EXPECT_TRUE(client_->Fsync(handle, false).ok());
  EXPECT_TRUE(client_->Close(handle).ok());
  EXPECT_TRUE(ANewOpenSyncs());
}

TEST_F(LossesTest, AShortCopyDoesNotUseUpTheReport) {
  const InodeId source(master.AddFile(1, "source", 0644, 0, 0, 4 << 20));
  int calls = 0;
  replicas.before_write = [&](FileData& data) {
    if (++calls != 4) return;  // the second piece of the second megabyte
    data.Detach();
    master.ForgetSessions();
  };
  const Handle to = Open({.write = true});
  const Handle from = client_->Open(root, source, {}).value();
  const Result<uint64_t> copied = client_->CopyRange(from, 0, to, 4096, 4 << 20);
  ASSERT_EQ(copied.value(), 1U << 20);
  EXPECT_EQ(client_->Close(to).code(), StatusCode::kIoError);
}

TEST_F(LossesTest, AReaderDoesNotKeepALossFromTheNextSync) {
  (void)Open({});
  const Handle writer = Open({.write = true});
  ASSERT_TRUE(client_->Write(writer, 0, Bytes("safe")).ok());
  ASSERT_TRUE(client_->SetAttr(root, inode_, {.mode = 0755}).ok());
  ASSERT_TRUE(client_->Close(writer).ok());
  LoseSession();
  EXPECT_FALSE(ANewOpenSyncs());
  EXPECT_TRUE(ANewOpenSyncs());
}

TEST_F(LossesTest, CloseCommitsGrowthByAHoleButNeedsNoMaster) {
  Handle handle = Open({.write = true});
  ASSERT_TRUE(client_->SetAttr(root, inode_, {.size = 4096}).ok());
  ASSERT_TRUE(client_->Close(handle).ok());
  EXPECT_EQ(master.AttrOf(inode_.value()).size(), 4096U);
  handle = Open({.write = true});
  ASSERT_TRUE(client_->SetAttr(root, inode_, {.size = 8192}).ok());
  master.RefuseConnections(true);
  master.BreakStreams();
  while (client_->session_for_tests().Connected()) std::this_thread::yield();
  EXPECT_TRUE(client_->Close(handle).ok());
  master.RefuseConnections(false);
}

TEST_F(LossesTest, LostCommandsFailTheNextSyncOfEachChangedDirectory) {
  const InodeId changed(master.AddDirectory(1, "changed"));
  const InodeId untouched(master.AddDirectory(1, "untouched"));
  master.HoldBackDurability(true);
  client_ = Connect();
  ASSERT_TRUE(client_->Mkdir(root, changed, "lost", 0755).ok());
  master.lost_commands = 1;
  master.BreakStreams();
  EXPECT_FALSE(client_->FsyncInode(kRoot).ok()) << "another program's sync comes first";
  EXPECT_TRUE(client_->FsyncInode(untouched).ok());
  EXPECT_EQ(client_->FsyncInode(changed).code(), StatusCode::kIoError);
  EXPECT_TRUE(client_->FsyncInode(changed).ok());
}

TEST_F(LossesTest, AWriteLeaseIsGivenBackEvenIfNothingWasWritten) {
  const Handle handle = Open({.write = true});
  ASSERT_TRUE(client_->CheckQuota(handle, 0, 1).ok());
  ASSERT_TRUE(client_->Close(handle).ok());
  ASSERT_TRUE(master.Recall(inode_.value(), proto::LEASE_NONE));
  EXPECT_TRUE(master.AwaitRecallReply(inode_.value()).has_commit())
      << "or the master has to recover the file";
}

class MountLossesTest : public LossesTest {
 protected:
  MountLossesTest() { caller_reports_losses = true; }
};

TEST_F(MountLossesTest, NoCallTakesTheLossAway) {
  const Handle handle = Lose();
  const DataLoss loss = client_->LastLoss(handle);
  EXPECT_EQ(loss.status.code(), StatusCode::kIoError);
  EXPECT_TRUE(client_->Flush(handle).ok());
  EXPECT_TRUE(client_->Write(handle, 0, Bytes("x")).ok());
  EXPECT_EQ(client_->LastLoss(handle).at_ns, loss.at_ns);
  const Handle later = Open({.write = true});
  EXPECT_EQ(client_->LastLoss(later).at_ns, 0);
  (void)Lose();
  EXPECT_GT(client_->LastLoss(handle).at_ns, loss.at_ns);
  EXPECT_GT(client_->LastLoss(later).at_ns, loss.at_ns);
}

TEST_F(MountLossesTest, ALaterSyncRepeatsOnlyWhatNobodyHasSeen) {
  Handle handle = Lose();
  ASSERT_TRUE(client_->Close(handle).ok());
  EXPECT_FALSE(ANewOpenSyncs());
  EXPECT_TRUE(ANewOpenSyncs());
  handle = Lose();
  client_->NoteFailureSeen(handle);
  EXPECT_TRUE(ANewOpenSyncs());
  (void)Lose();
  ASSERT_TRUE(client_->Close(Open({.write = true, .truncate = true})).ok());
  EXPECT_TRUE(ANewOpenSyncs()) << "the file was written anew";
}

}  // namespace
}  // namespace cairn::client::testing
