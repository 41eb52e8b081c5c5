// The time between the master logging a smaller size and the writer applying it, which a lost reply makes
// long.
#include <gtest/gtest.h>

#include <future>

#include "tests/client/data/fake_cluster.h"

namespace cairn::client {
namespace {

using testing::FakeCluster;
using testing::Pattern;

constexpr TimeSpec kNow{100, 5};
constexpr uint64_t kChunk = 64 << 10;
constexpr uint64_t kSize = kChunk + 100;

class ShrinkTest : public ::testing::Test {
 protected:
  void SetUp() override {
    cluster_.OpenForWriting(*file_);
    ASSERT_TRUE(file_->Write(0, Pattern(kSize, 1), kNow).ok());
    ASSERT_EQ(file_->Flush().ToString(), "ok");
  }

  // The second chunk gets a write, which its servers refuse once they are released.
  void SendDoomedWrite() {
    for (int number = 1; number <= 3; ++number) {
      cluster_.server(number).Hold();
      cluster_.server(number).Refuse(wire::MessageType::kMutate, {StatusCode::kUnknownChunk, "deleted"});
    }
    ASSERT_TRUE(file_->Write(kSize, Pattern(100, 2), kNow).ok());
    flushed_ = std::async(std::launch::async, [this] { return file_->Flush(); });
    for (int number = 1; number <= 3; ++number)
      ASSERT_TRUE(FakeCluster::Eventually([&] { return cluster_.server(number).held() != 0; }));
  }

  void ReleaseServers() {
    for (int number = 1; number <= 3; ++number) cluster_.server(number).Release();
  }

  FakeCluster cluster_{{.chunk_bytes = kChunk}};
  const std::unique_ptr<FileData> file_ = cluster_.NewFile();
  std::future<Status> flushed_;
};

TEST_F(ShrinkTest, AWriteToAChunkThatWasCutOffDoesNotCostTheLease) {
  ASSERT_NO_FATAL_FAILURE(SendDoomedWrite());
  ASSERT_TRUE(file_->TruncationSeq(kChunk).ok());
  cluster_.master().Shrink(kChunk, kChunk);
  ReleaseServers();
  // The second request shows that the answer to the first has been handled.
  ASSERT_TRUE(FakeCluster::Eventually([&] { return cluster_.master().replacements() >= 2; }));

  EXPECT_EQ(file_->Truncate(kChunk, kNow).ToString(), "ok");
  EXPECT_EQ(flushed_.get().ToString(), "ok");
  EXPECT_EQ(cluster_.Release(*file_).ToString(), "ok");
  EXPECT_EQ(file_->LastWriteError().status.ToString(), "ok");
}

TEST_F(ShrinkTest, ALostLeaseIsNoticedIfTheMasterRefusesTheTruncation) {
  ASSERT_NO_FATAL_FAILURE(SendDoomedWrite());
  ASSERT_TRUE(file_->TruncationSeq(kChunk).ok());
  cluster_.master().EndLease();
  ReleaseServers();
  ASSERT_TRUE(FakeCluster::Eventually([&] { return cluster_.master().replacements() >= 1; }));

  file_->CancelTruncation();
  EXPECT_EQ(flushed_.get().code(), StatusCode::kLeaseLost);
}

// The master may still accept this commit: it does not know of every reason to stop writing.
TEST_F(ShrinkTest, AWriterThatCannotGoOnDoesNotCommitTheOldSize) {
  ASSERT_NO_FATAL_FAILURE(SendDoomedWrite());
  ASSERT_TRUE(file_->TruncationSeq(kChunk + 10).ok());
  cluster_.master().EndLease();
  ReleaseServers();
  ASSERT_EQ(flushed_.get().code(), StatusCode::kLeaseLost);

  EXPECT_EQ(file_->Truncate(kChunk + 10, kNow).code(), StatusCode::kLeaseLost);
  EXPECT_EQ(file_->Size(), kChunk + 10);
  EXPECT_EQ(file_->TakeCommit().size, std::nullopt);
}

TEST_F(ShrinkTest, AFailedLookupOfTheLastChunkKeepsTheSmallerSize) {
  constexpr uint64_t kSmaller = kSize + 100;  // in a hole, so that the chunk stays sealed
  ASSERT_EQ(cluster_.Release(*file_).ToString(), "ok");
  const std::unique_ptr<FileData> file = cluster_.NewFile();
  cluster_.OpenForWriting(*file, 3 * kChunk);
  ASSERT_TRUE(file->TruncationSeq(kSmaller).ok());
  cluster_.master().Shrink(kSmaller, kChunk);
  // A failed read makes the client forget where the chunk is.
  cluster_.master().RefuseLayout({StatusCode::kInvalidArgument, "refused"});
  for (int number = 1; number <= 3; ++number) cluster_.Kill(number);
  std::vector<std::byte> bytes(10);
  ASSERT_EQ(file->Read(kChunk, bytes).status().message(), "refused");

  EXPECT_EQ(file->Truncate(kSmaller, kNow).code(), StatusCode::kLeaseLost);
  EXPECT_EQ(file->Size(), kSmaller);
  EXPECT_EQ(file->TakeCommit().size, std::nullopt);
}

}  // namespace
}  // namespace cairn::client
