// FileData as a writer, against chunkservers in this process that die, lag, fence and fill up.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <thread>

#include "client/client.h"
#include "tests/client/data/fake_cluster.h"
#include "tests/client/data/read_back.h"

namespace cairn::client {
namespace {

using testing::ClusterOptions;
using testing::FakeCluster;
using testing::FakeReplica;
using ::testing::HasSubstr;
using testing::Pattern;
using testing::ReadBack;
using wire::MessageType;

constexpr uint64_t kMiB = 1 << 20;
constexpr TimeSpec kNow{.seconds = 1000};

TEST(FileDataWrite, AKilledServerCostsNothingWhileTheQuorumStands) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const auto data = Pattern(8 * kMiB, 5);
  for (size_t at = 0; at < data.size(); at += kMiB / 2) {
    if (at == 3 * kMiB) cluster.Kill(2);
    ASSERT_TRUE(file->Write(at, std::span(data).subspan(at, kMiB / 2), kNow).ok());
  }
  ASSERT_EQ(file->Flush().ToString(), "ok");
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  EXPECT_EQ(cluster.counters().reconfigurations, 0u);
  EXPECT_TRUE(ReadBack(cluster, data.size()) == data);
  // The master learns from the carriers who missed what.
  const ChunkPlace last = cluster.master().Chunk(1);
  EXPECT_EQ(last.carriers.size(), 2u);
  EXPECT_EQ(std::count(last.carriers.begin(), last.carriers.end(), ServerId(2)), 0);
}

TEST(FileDataWrite, BelowTheQuorumTheErrorNamesWhoDidNotConfirmAndTheDataArrivesLater) {
  FakeCluster cluster({.data = testing::ShortTimeouts()});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const auto data = Pattern(200'000, 6);
  ASSERT_TRUE(file->Write(0, std::span(data).first(100'000), kNow).ok());
  ASSERT_EQ(file->Flush().ToString(), "ok");
  cluster.Kill(1);
  cluster.Kill(3);
  ASSERT_TRUE(file->Write(100'000, std::span(data).subspan(100'000), kNow).ok());
  const Status refused = file->Flush();
  EXPECT_EQ(refused.code(), StatusCode::kNoQuorum);
  EXPECT_THAT(refused.message(), HasSubstr("write refused: 1 of the 2 confirmations required"));
  EXPECT_THAT(refused.message(), HasSubstr("cs1"));
  EXPECT_THAT(refused.message(), HasSubstr("cs3"));
  EXPECT_EQ(file->LastWriteError().number, 1u);
  EXPECT_EQ(file->LastWriteError().status.code(), StatusCode::kNoQuorum);
  // More is not taken while the file cannot be written.
  EXPECT_EQ(file->Write(200'000, data, kNow).code(), StatusCode::kNoQuorum);
  cluster.Restart(1);
  EXPECT_TRUE(FakeCluster::Eventually([&] { return file->Flush().ok(); }));
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  EXPECT_GE(cluster.counters().reconfigurations, 1u);
  EXPECT_TRUE(ReadBack(cluster, data.size()) == data);
}

TEST(FileDataWrite, TheMasterIsNotToldOfALengthThatNoQuorumHas) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 1), kNow).ok());
  ASSERT_EQ(file->Flush().ToString(), "ok");
  for (int number = 1; number <= 3; ++number) cluster.server(number).Hold();
  ASSERT_TRUE(file->Write(1000, Pattern(1000, 2), kNow).ok());
  PendingCommit commit = file->TakeCommit();
  EXPECT_EQ(commit.size, 1000u);
  EXPECT_EQ(file->TakeCommit().size, std::nullopt);
  file->RestoreCommit(std::move(commit));
  EXPECT_EQ(file->TakeCommit().size, 1000u);
  for (int number = 1; number <= 3; ++number) cluster.server(number).Release();
  ASSERT_EQ(file->Flush().ToString(), "ok");
  EXPECT_EQ(file->TakeCommit().size, 2000u);
}

TEST(FileDataWrite, AReplacementTakesOverAndWhatWasNotConfirmedIsSentAgain) {
  FakeCluster cluster({.servers = 4, .replicas = 3, .quorum = 3});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const auto data = Pattern(6 * kMiB, 7);
  ASSERT_TRUE(file->Write(0, std::span(data).first(kMiB), kNow).ok());
  ASSERT_EQ(file->Flush().ToString(), "ok");
  cluster.server(3).Hold();  // takes what follows, confirms nothing
  ASSERT_TRUE(file->Write(kMiB, std::span(data).subspan(kMiB), kNow).ok());
  EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.server(3).held() > 0; }));
  cluster.Kill(3);
  ASSERT_EQ(file->Flush().ToString(), "ok");
  EXPECT_GE(cluster.counters().reconfigurations, 1u);
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  const ChunkPlace place = cluster.master().Chunk(0);
  EXPECT_EQ(place.carriers.size(), 3u);
  EXPECT_EQ(std::count(place.carriers.begin(), place.carriers.end(), ServerId(4)), 1);
  EXPECT_TRUE(ReadBack(cluster, data.size()) == data);
}

TEST(FileDataWrite, ASilentServerIsLeftOutAndReported) {
  ClusterOptions options;
  options.data.laggard_bytes = 2 * kMiB;
  FakeCluster cluster(options);
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  cluster.server(1).Hold();
  const auto data = Pattern(8 * kMiB, 8);
  ASSERT_TRUE(file->Write(0, data, kNow).ok());
  ASSERT_EQ(file->Flush().ToString(), "ok");
  EXPECT_GE(cluster.counters().dropped_members, 1u);
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  for (const ChunkPlace& place : cluster.master().Chunks()) {
    EXPECT_EQ(std::count(place.carriers.begin(), place.carriers.end(), ServerId(1)), 0);
  }
  EXPECT_TRUE(ReadBack(cluster, data.size()) == data);
}

TEST(FileDataWrite, AServerThatLagsButGoesOnIsWaitedForInsteadOfDropped) {
  ClusterOptions options;
  options.chunk_bytes = 64 << 10;  // cheap for the fake: its cost grows with the chunk
  options.data.laggard_bytes = 2 * kMiB;
  options.data.window_bytes = 128 << 10;
  options.data.write_timeout_ms = options.data.laggard_timeout_ms =
      600'000;  // how long it is waited for is a part of this: no busy machine reaches it
  FakeCluster cluster(options);
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  cluster.server(3).Slow(3);
  const auto data = Pattern(12 * kMiB, 20);  // 192 mutations: the slow one takes over half a second
  ASSERT_TRUE(file->Write(0, data, kNow).ok());
  ASSERT_EQ(file->Flush().ToString(), "ok");
  EXPECT_EQ(cluster.counters().dropped_members, 0u);
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  EXPECT_TRUE(ReadBack(cluster, data.size()) == data);
}

// Writes 12 MiB in a thread of its own while the files' clock stands still but for `advance_ms`: true if no call waited longer.
bool WritesOnWithin(FakeCluster& cluster, FileData& file, ManualClock& clock, int64_t advance_ms) {
  const auto data = Pattern(12 * kMiB, 21);
  std::atomic<bool> written{false};
  std::thread writer([&] {
    EXPECT_TRUE(file.Write(0, data, kNow).ok());
    written = true;
  });
  clock.Advance(advance_ms * kNanosPerMilli);
  const bool in_time = FakeCluster::Eventually([&] { return written.load(); });
  // What follows may wait for time to pass, as the seals do for the one that says nothing.
  std::atomic<bool> over{false};
  std::thread time([&] {
    while (!over) {
      clock.Advance(20 * kNanosPerMilli);
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  });
  writer.join();
  EXPECT_EQ(file.Flush().ToString(), "ok");
  EXPECT_EQ(cluster.Release(file).ToString(), "ok");
  over = true;
  time.join();
  EXPECT_TRUE(ReadBack(cluster, data.size()) == data);
  return in_time;
}
ClusterOptions SmallBuffers(const Clock* clock) {
  ClusterOptions options;
  options.clock = clock;
  options.chunk_bytes = 64 << 10;
  options.data = {.window_bytes = 128 << 10, .laggard_bytes = 2 * kMiB};
  return options;
}

TEST(FileDataWrite, AFrozenServerCostsAWriterLessThanATenthOfASecond) {
  ManualClock clock(SystemClock::Get()->NowNanos());  // requests have deadlines by it
  FakeCluster cluster(SmallBuffers(&clock));
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 22), kNow).ok());
  ASSERT_EQ(file->Flush().ToString(), "ok");
  ASSERT_TRUE(FakeCluster::Eventually([&] { return cluster.server(2).requests()[MessageType::kMutate] > 0; }));
  cluster.server(2).Hold();
  EXPECT_TRUE(WritesOnWithin(cluster, *file, clock, 99));
  cluster.server(2).Release();
}

TEST(FileDataWrite, AServerThatWasTooSlowIsLeftOutOfTheNextChunksBeforeTheyFillTheBuffer) {
  ManualClock clock(SystemClock::Get()->NowNanos());
  FakeCluster cluster(SmallBuffers(&clock));
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const auto data = Pattern(12 * kMiB, 24);  // 192 chunks
  cluster.server(2).Slow(200);
  std::atomic<bool> written{false};
  std::thread writer([&] {
    EXPECT_TRUE(file->Write(0, data, kNow).ok());
    written = true;
  });
  // It is waited for until that is of no use. Then the clock stands still, so it stays slow.
  EXPECT_TRUE(FakeCluster::Eventually([&] {
    if (cluster.counters().dropped_members > 0) return true;
    clock.Advance(100 * kNanosPerMilli);
    return false;
  }));
  EXPECT_TRUE(FakeCluster::Eventually([&] { return written.load(); }));
  writer.join();
  EXPECT_EQ(file->Flush().ToString(), "ok");
  EXPECT_LT(cluster.server(2).requests()[MessageType::kMutate], 150);
  EXPECT_GE(cluster.counters().dropped_members, 50u);
  cluster.server(2).Slow(0);
  std::atomic<bool> over{false};
  std::thread time([&] {  // seals wait for those who are late
    while (!over) {
      clock.Advance(20 * kNanosPerMilli);
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  });
  EXPECT_EQ(cluster.Release(*file).ToString(), "ok");
  over = true;
  time.join();
  EXPECT_TRUE(ReadBack(cluster, data.size()) == data);
}

TEST(FileDataWrite, AKilledServerCostsAWriterNoWaitAtAll) {
  ManualClock clock(SystemClock::Get()->NowNanos());
  FakeCluster cluster(SmallBuffers(&clock));
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 22), kNow).ok());
  ASSERT_EQ(file->Flush().ToString(), "ok");
  cluster.Kill(2);
  EXPECT_TRUE(WritesOnWithin(cluster, *file, clock, 0));
}

TEST(FileDataWrite, WhoIsLeftOutIsReportedAgainWhileTheChunkIsWritten) {
  // The master forgets reports about servers that are down, and all of them when it restarts.
  ClusterOptions options;
  options.data.report_again_ms = 50;
  FakeCluster cluster(options);
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  cluster.server(3).Refuse(MessageType::kMutate, Status(StatusCode::kIoError, "disk gone"));
  uint64_t at = 0;
  const auto write_one = [&] {
    const auto data = Pattern(4096, 1);
    EXPECT_TRUE(file->Write(at, data, kNow).ok());
    at = (at + data.size()) % kMiB;
    EXPECT_EQ(file->Flush().ToString(), "ok");
    return cluster.master().Reports().size();
  };
  EXPECT_TRUE(FakeCluster::Eventually([&] { return write_one() >= 4; }));
  for (const MemberFailure& report : cluster.master().Reports()) EXPECT_EQ(report.server, ServerId(3));
}

TEST(FileDataWrite, ABrokenConnectionIsBridged) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const auto data = Pattern(6 * kMiB, 9);
  for (int number = 1; number <= 3; ++number) cluster.server(number).Hold();
  ASSERT_TRUE(file->Write(0, data, kNow).ok());
  EXPECT_TRUE(
      FakeCluster::Eventually([&] { return cluster.server(1).held() > 0 && cluster.server(2).held() > 0; }));
  for (int number = 1; number <= 3; ++number) {
    cluster.server(number).BreakConnections();
    cluster.server(number).Release();
  }
  ASSERT_EQ(file->Flush().ToString(), "ok");
  EXPECT_EQ(cluster.counters().reconfigurations, 0u);
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  EXPECT_TRUE(ReadBack(cluster, data.size()) == data);
}

TEST(FileDataWrite, AFenceByAQuorumEndsTheLease) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 10), kNow).ok());
  ASSERT_EQ(file->Flush().ToString(), "ok");
  const ChunkPlace place = cluster.master().Chunk(0);
  for (int number = 1; number <= 3; ++number) {
    FakeReplica replica;
    ASSERT_TRUE(cluster.server(number).Fence(place.chunk, Epoch(1'000'000), &replica));
  }
  cluster.master().EndLease();
  ASSERT_TRUE(file->Write(1000, Pattern(1000, 11), kNow).ok());
  EXPECT_EQ(file->Flush().code(), StatusCode::kLeaseLost);
  EXPECT_EQ(file->Write(2000, Pattern(10, 1), kNow).code(), StatusCode::kLeaseLost);
  std::vector<std::byte> buffer(10);
  EXPECT_EQ(file->Read(0, buffer).code(), StatusCode::kLeaseLost);
  file->Detach();
  EXPECT_EQ(file->LastWriteError().number, 1u);
  EXPECT_EQ(cluster.dirty().used_bytes(), 0u);
}

TEST(FileDataWrite, AFileThatCannotBeWrittenDoesNotKeepTheRoomOfOthers) {
  FakeCluster cluster({.dirty_limit_bytes = 2 * kMiB, .data = testing::ShortTimeouts()});
  auto stuck = cluster.NewFile();
  cluster.OpenForWriting(*stuck);
  cluster.master().RefuseAnnounce(Status(StatusCode::kUnavailable, "too few chunkservers are up"));
  const auto data = Pattern(kMiB, 30);
  for (uint64_t offset = 0; stuck->Write(offset, data, kNow).ok(); offset += kMiB) {
  }
  ASSERT_TRUE(FakeCluster::Eventually([&] { return stuck->LastWriteError().number != 0; }));
  EXPECT_GE(stuck->DirtyBytes(), 2 * kMiB);
  auto other = cluster.NewOtherFile();
  other->AttachWrite(cluster.other_master().NewLease(), 0, {});
  const Status written = other->Write(0, data, kNow);
  EXPECT_TRUE(written.ok()) << written.ToString();
  // What was kept arrives when it can.
  cluster.master().RefuseAnnounce(Status::Ok());
  EXPECT_TRUE(FakeCluster::Eventually([&] { return stuck->DirtyBytes() == 0 && other->DirtyBytes() == 0; }));
  EXPECT_EQ(cluster.dirty().used_bytes(), 0u);
}

TEST(FileDataWrite, AnInterruptEndsTheWaitForTheQuorum) {
  ClusterOptions options;
  options.data.write_timeout_ms = 600'000;
  FakeCluster cluster(options);
  for (int number = 1; number <= 3; ++number) cluster.server(number).Hold();
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 13), kNow).ok());
  InterruptScope scope([] { return true; });
  EXPECT_EQ(file->Flush().code(), StatusCode::kInterrupted);
}

TEST(FileDataWrite, AFullClusterSaysSo) {
  FakeCluster cluster;
  cluster.master().RefuseAnnounce(Status(StatusCode::kNoSpace, "all chunkservers are full"));
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 14), kNow).ok());
  const Status refused = file->Flush();
  EXPECT_EQ(refused.code(), StatusCode::kNoSpace);
  EXPECT_THAT(refused.message(), HasSubstr("all chunkservers are full"));
}

TEST(FileDataWrite, FullDisksOfAQuorumEndInNoSpaceAndNotInAnEndlessSearch) {
  FakeCluster cluster({.data = testing::ShortTimeouts()});
  for (int number : {1, 2, 3}) {
    cluster.server(number).Refuse(MessageType::kMutate, Status(StatusCode::kNoSpace, "disk full"));
  }
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 19), kNow).ok());
  const Status refused = file->Flush();
  EXPECT_EQ(refused.code(), StatusCode::kNoSpace);
  EXPECT_THAT(refused.message(), HasSubstr("disk full"));
  EXPECT_LE(cluster.counters().reconfigurations, 10u);
  for (int number : {1, 2, 3}) cluster.server(number).Refuse(MessageType::kMutate, Status::Ok());
  EXPECT_TRUE(FakeCluster::Eventually([&] { return file->Flush().ok(); }));
}

TEST(FileDataWrite, ALeaseThatGoesSaysWhyItsDataWasNotWritten) {
  FakeCluster cluster({.data = testing::ShortTimeouts()});
  for (int number : {1, 2, 3}) {
    cluster.server(number).Refuse(MessageType::kMutate, Status(StatusCode::kNoSpace, "disk full"));
  }
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(1000, 19), kNow).ok());
  EXPECT_EQ(file->Flush().code(), StatusCode::kNoSpace);
  const uint64_t told = file->LastWriteError().number;
  file->Detach();
  EXPECT_GT(file->LastWriteError().number, told);
  EXPECT_EQ(file->LastWriteError().status.code(), StatusCode::kNoSpace) << file->LastWriteError().status.ToString();
}

}  // namespace
}  // namespace cairn::client
