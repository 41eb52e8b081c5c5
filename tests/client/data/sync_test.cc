// FileData as a writer: what fsync waits for, and what it tells the master.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <thread>

#include "client/client.h"
#include "tests/client/data/fake_cluster.h"

namespace cairn::client {
namespace {

using testing::FakeCluster;
using testing::Pattern;
using ::testing::HasSubstr;
using wire::MessageType;

constexpr uint64_t kMiB = 1 << 20;
constexpr TimeSpec kNow{.seconds = 1000};

// Parks the first caller between two waits. Later callers do not poll, so that a missed wake-up shows.
struct ParkingWaiter final : Waiter {
  void WaitFor(CondVar& changed, Mutex& mu, int64_t timeout_ns) override {
    if (!parked || released) return ForThreads()->WaitFor(changed, mu, timeout_ns);
    other_waits = true;
    if (!changed.WaitFor(mu, std::chrono::seconds(10))) missed = true;
  }
  void NotifyAll(CondVar& changed) override { changed.NotifyAll(); }
  bool Interrupted() override {
    if (armed && !parked.exchange(true)) released.wait(false);
    return false;
  }
  std::atomic<bool> armed{false}, parked{false}, released{false}, other_waits{false}, missed{false};
};

TEST(FileDataSync, AFlushIsWokenWhileASyncIsBetweenTwoWaits) {
  ParkingWaiter waiter;
  FakeCluster cluster({.servers = 1, .replicas = 1, .quorum = 1});
  FileDataContext context = cluster.context();
  context.waiter = &waiter;
  auto file = MakeFileData(context, InodeId(7), 4 * kMiB);
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(100, 1), kNow).ok());
  ASSERT_TRUE(file->Flush().ok());

  cluster.server(1).Hold();
  waiter.armed = true;
  std::thread sync([&] { EXPECT_TRUE(file->FlushDurable().ok()); });
  EXPECT_TRUE(FakeCluster::Eventually([&] { return waiter.parked.load(); }));
  cluster.server(1).Release();
  EXPECT_TRUE(FakeCluster::Eventually([&] { return context.transport->Outstanding(ServerId(1)).requests == 0; }));

  cluster.server(1).Hold();
  EXPECT_TRUE(file->Write(0, Pattern(100, 2), kNow).ok());
  std::thread flush([&] { EXPECT_TRUE(file->Flush().ok()); });
  EXPECT_TRUE(FakeCluster::Eventually([&] { return waiter.other_waits.load(); }));
  cluster.server(1).Release();
  flush.join();
  EXPECT_FALSE(waiter.missed);
  waiter.released = true;
  waiter.released.notify_all();
  sync.join();
}

TEST(FileDataSync, DurableMeansOnTheDisksOfTheQuorum) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const auto data = Pattern(9 * kMiB, 15);
  ASSERT_TRUE(file->Write(0, data, kNow).ok());
  cluster.server(2).Refuse(MessageType::kFlush, Status(StatusCode::kIoError, "disk gone"));
  ASSERT_TRUE(file->FlushDurable().ok());
  const PendingCommit commit = file->TakeCommit();
  EXPECT_EQ(commit.durable.size(), 3u);
  for (const ChunkPlace& place : cluster.master().Chunks()) {
    int durable = 0;
    for (int number = 1; number <= 3; ++number) {
      const auto replica = cluster.server(number).Find(place.chunk);
      if (replica && replica->state.accepted.seq > 0 && replica->durable == replica->state.accepted)
        ++durable;
    }
    if (place.index < 3) {
      EXPECT_GE(durable, 2);
    }
  }
  // Any number of chunks costs one request per server.
  EXPECT_EQ(cluster.server(1).requests()[MessageType::kFlush], 1);
  ASSERT_TRUE(file->FlushDurable().ok());
  EXPECT_EQ(cluster.server(1).requests()[MessageType::kFlush], 1);
}

TEST(FileDataSync, ARecoveryFindsTheSizeWhereAnOpenChunkEndsTheFile) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  EXPECT_TRUE(file->CommitIsRecoverable(true)) << "there is nothing to tell";
  ASSERT_TRUE(file->Write(0, Pattern(5000, 15), kNow).ok());
  EXPECT_FALSE(file->CommitIsRecoverable(true)) << "no replica has it";
  ASSERT_TRUE(file->FlushDurable().ok());
  EXPECT_TRUE(file->CommitIsRecoverable(true));
  ASSERT_TRUE(file->Truncate(6000, kNow).ok());
  ASSERT_TRUE(file->FlushDurable().ok());
  EXPECT_FALSE(file->CommitIsRecoverable(false)) << "no chunk is so long";
  ASSERT_TRUE(file->Write(5999, Pattern(1, 15), kNow).ok());
  ASSERT_TRUE(file->FlushDurable().ok());
  EXPECT_TRUE(file->CommitIsRecoverable(true));
  (void)file->TakeCommit();
  ASSERT_TRUE(file->Write(0, Pattern(1, 16), kNow).ok());
  ASSERT_TRUE(file->FlushDurable().ok());
  EXPECT_TRUE(file->CommitIsRecoverable(false));
  EXPECT_FALSE(file->CommitIsRecoverable(true)) << "the time of a write that did not make the file longer";
}

// The master forgets a chunk that was cut off, and refused all that comes with a stamp of it: the size was never recorded again.
TEST(FileDataSync, NothingIsToldOfAChunkThatWasCutOffSinceItsSync) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(9 * kMiB, 15), kNow).ok());
  ASSERT_TRUE(file->FlushDurable().ok());
  ASSERT_TRUE(file->Truncate(5000, kNow).ok());
  const PendingCommit commit = file->TakeCommit();
  ASSERT_EQ(commit.durable.size(), 1u);
  for (const ChunkPlace& place : cluster.master().Chunks()) {
    if (place.index == 0) {
      EXPECT_EQ(commit.durable.front().chunk, place.chunk);
    }
  }
}

// The master does not believe the length of a chunk that waits to be cut. Without a number to wait for it never would again, and a recovery
// would leave out what was appended since.
TEST(FileDataSync, AShrinkThatCutsNothingEndsWithTheNextMutation) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(5000, 15), kNow).ok());
  ASSERT_TRUE(file->FlushDurable().ok());
  ASSERT_TRUE(file->Truncate(9000, kNow).ok());
  const Result<uint64_t> seq = file->TruncationSeq(5000);
  ASSERT_TRUE(seq.ok());
  EXPECT_EQ(*seq, 2u);
  ASSERT_TRUE(file->Truncate(5000, kNow).ok());
}

// The master has the chunk by the time it hears of the truncation. Without a number it would never believe a length above it.
TEST(TruncationNumber, IsToldAlsoOfAChunkThatIsOnlyBeingAnnounced) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const uint64_t far = uint64_t{1} << 30;
  ASSERT_TRUE(file->Truncate(far + 9000, kNow).ok());
  ASSERT_TRUE(file->Write(far, Pattern(10, 15), kNow).ok());
  const Result<uint64_t> seq = file->TruncationSeq(far + 100);
  ASSERT_TRUE(seq.ok());
  EXPECT_EQ(*seq, 2u);
  ASSERT_TRUE(file->Truncate(far + 100, kNow).ok());
}

// Who only has a file open is not told when its replicas move.
TEST(FileDataSync, ReplicasThatHaveMovedAreFoundThroughANewLayout) {
  FakeCluster cluster({.servers = 4});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 16), kNow).ok());
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  std::vector<ChunkPlace> before = cluster.master().Chunks();
  ServerId other(1);
  while (cluster.server(static_cast<int>(other.value())).Find(before[0].chunk)) other = ServerId(other.value() + 1);
  before[0].carriers = {other};
  file->AttachRead(1000, before);
  const Status synced = file->FlushDurable();
  EXPECT_TRUE(synced.ok()) << synced.ToString();

  // A recovery can leave a chunk beyond the end of its file.
  auto empty = cluster.NewFile();
  empty->AttachRead(0, before);
  EXPECT_EQ(empty->FlushDurable().ToString(), "ok");
}

TEST(FileDataSync, ARemovedServerThatIsSilentDoesNotFailIt) {
  FakeCluster cluster({.servers = 4, .data = {.write_timeout_ms = 3'000}});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 16), kNow).ok());
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  std::vector<ChunkPlace> before = cluster.master().Chunks();
  ASSERT_FALSE(cluster.server(4).Find(before[0].chunk));
  before[0].carriers = {ServerId(4)};
  cluster.server(4).Hold();
  file->AttachRead(1000, before);
  EXPECT_EQ(file->FlushDurable().ToString(), "ok");
}

TEST(FileDataSync, AMemberThatFallsSilentAfterItsWritesIsReplaced) {
  FakeCluster cluster({.servers = 4, .quorum = 3, .data = {.write_timeout_ms = 4'000}});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 17), kNow).ok());
  ASSERT_TRUE(file->Flush().ok());
  cluster.server(3).Hold();
  const std::jthread removal([&] {
    EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.master().replacements() > 0; }));
    cluster.Kill(3);
  });
  EXPECT_EQ(file->FlushDurable().ToString(), "ok");
}

TEST(FileDataSync, ItLetsARecallPassIfAnAnnouncedChunkLacksItsQuorum) {
  FakeCluster cluster({.quorum = 3, .data = {.write_timeout_ms = 4'000}});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 18), kNow).ok());
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  const Epoch lease = cluster.master().NewLease();
  file->AttachWrite(lease, 1000, cluster.master().Announce(InodeId(7), lease, 0, 1, {}).value());
  cluster.Kill(3);
  file->ExpediteReads(true);
  EXPECT_EQ(file->FlushDurable().code(), StatusCode::kLeaseLost);
}

TEST(FileDataSync, ASyncEndsWhenItsFileIsGone) {
  FakeCluster cluster({.servers = 4});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 16), kNow).ok());
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  std::vector<ChunkPlace> before = cluster.master().Chunks();
  before[0].carriers.resize(1);  // too few, so the sync asks the master again
  file->AttachRead(1000, before);
  cluster.master().RefuseLayout({StatusCode::kStaleHandle, "the file does not exist any more"});
  EXPECT_EQ(file->FlushDurable().code(), StatusCode::kStaleHandle);
}

// The holder of a write lease hears only of chunks that are open.
TEST(FileDataSync, ACarrierThatCameAfterTheSealIsFoundUnderTheWriteLeaseToo) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  cluster.Kill(3);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 16), kNow).ok());
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file->SealIdle(0).closed; }));
  PendingCommit commit = file->TakeCommit();
  ASSERT_EQ(commit.seals.size(), 1u);
  ASSERT_EQ(commit.seals[0].carriers.size(), 2u);
  const ChunkId chunk = commit.seals[0].chunk;
  cluster.Restart(3);
  cluster.server(3).Put(chunk, *cluster.server(1).Find(chunk));
  commit.seals[0].carriers.push_back(ServerId(3));
  cluster.master().Apply(commit);
  cluster.Kill(2);
  const Status synced = file->FlushDurable();
  EXPECT_TRUE(synced.ok()) << synced.ToString();
}

TEST(FileDataSync, WhileItLooksForOtherDisksOtherFilesGoOn) {
  FakeCluster cluster({.data = {.write_timeout_ms = 5000}});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 16), kNow).ok());
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  const auto refuse = [&](const Status& status) {
    for (int number : {1, 2}) cluster.server(number).Refuse(MessageType::kFlush, status);
  };
  refuse(Status(StatusCode::kUnavailable, "the disk is busy"));
  auto other = cluster.NewOtherFile();
  other->AttachWrite(cluster.other_master().NewLease(), 0, {});
  Status flushed(StatusCode::kUnavailable, "not tried");
  cluster.master().AfterLayout([&] {
    EXPECT_TRUE(other->Write(0, Pattern(1000, 17), kNow).ok());
    flushed = other->Flush();
    refuse(Status::Ok());
  });
  file->AttachRead(1000, cluster.master().Chunks());
  (void)file->FlushDurable();
  EXPECT_TRUE(flushed.ok()) << flushed.ToString();
}

TEST(FileDataSync, WithoutAQuorumOfDisksItIsRefused) {
  FakeCluster cluster({.data = testing::ShortTimeouts()});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 16), kNow).ok());
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  for (int number : {1, 2})
    cluster.server(number).Refuse(MessageType::kFlush, Status(StatusCode::kIoError, "disk gone"));
  file->AttachRead(1000, {});
  const Status refused = file->FlushDurable();
  EXPECT_EQ(refused.code(), StatusCode::kNoQuorum);
  EXPECT_THAT(refused.message(), HasSubstr("disk gone"));
  for (int number : {1, 2}) cluster.server(number).Refuse(MessageType::kFlush, Status::Ok());
  EXPECT_TRUE(file->FlushDurable().ok());
}

}  // namespace
}  // namespace cairn::client
