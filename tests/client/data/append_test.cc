// What the chunkservers hold of appends at any moment is what their writer's death would leave.
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <future>
#include <memory>
#include <random>
#include <vector>

#include "client/write_origin.h"
#include "tests/client/data/fake_cluster.h"
#include "tests/client/data/read_back.h"

namespace cairn::client::testing {
namespace {

constexpr size_t kMebibyte = 1u << 20;

struct WatchedCall final : AppendCall {
  bool AwaitEnd(std::chrono::nanoseconds) override {
    ++questions;
    return ended;
  }
  std::atomic<int> questions{0};
  std::atomic<bool> ended{false};
};

TEST(WholeAppendTest, ARevokedWriterCannotUseAnEpochThatItLooksUp) {
  FakeCluster cluster;
  const auto revoked = cluster.NewFile();
  cluster.OpenForWriting(*revoked, 100);
  const auto successor = cluster.NewFile();
  cluster.OpenForWriting(*successor);
  const std::vector<std::byte> bytes = Pattern(5'000, 1);
  ASSERT_TRUE(successor->WriteWhole(0, bytes, {}, nullptr).ok());
  ASSERT_TRUE(cluster.Release(*successor).ok());
  ASSERT_TRUE(cluster.master().Announce(InodeId(7), cluster.master().NewLease(), 0, 1, {}).ok());
  cluster.master().EndLease();
  cluster.master().ShowLaterLease();  // or the answer to the lookup would be dropped unread

  const uint64_t mutations = cluster.counters().mutations;
  const Status written = revoked->WriteWhole(100, Pattern(10, 2), {}, nullptr);
  EXPECT_EQ((written.ok() ? revoked->Flush() : written).code(), StatusCode::kLeaseLost);
  EXPECT_EQ(cluster.counters().mutations, mutations);
}

TEST(WholeAppendTest, ASplitCallIsOneMutationEvenIfItPausesAndBuffersAreFull) {
  FakeCluster cluster({.dirty_limit_bytes = 64 << 10});
  const auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const auto call = std::make_shared<WatchedCall>();
  const std::vector<std::byte> bytes = Pattern(900'000, 1);
  ASSERT_TRUE(file->WriteWhole(0, std::span(bytes).first(500'000), {}, call).ok());
  ASSERT_TRUE(FakeCluster::Eventually([&] { return call->questions >= 2; }));
  ASSERT_TRUE(file->WriteWhole(500'000, std::span(bytes).subspan(500'000), {}, call).ok());
  call->ended = true;
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file->Clean(); }));
  EXPECT_EQ(cluster.counters().mutations, 1u);
  ASSERT_TRUE(cluster.Release(*file).ok());
  EXPECT_EQ(ReadBack(cluster, bytes.size()), bytes);
}

TEST(WholeAppendTest, ACloseCutsNeitherTheCallUnderWayNorTheNext) {
  struct EndlessCall final : AppendCall {
    bool AwaitEnd(std::chrono::nanoseconds timeout) override {
      if (timeout.count() > 0) awaited = true;
      return false;
    }
    std::atomic<bool> awaited{false};
  };
  FakeCluster cluster;
  const auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const auto call = std::make_shared<EndlessCall>();
  ASSERT_TRUE(file->WriteWhole(0, Pattern(1000, 1), {}, call).ok());
  file->FlushThen([](bool confirmed) { EXPECT_FALSE(confirmed); });
  auto closed = std::async(std::launch::async, [&] { return file->FlushRange(0, 0); });
  ASSERT_TRUE(FakeCluster::Eventually([&] { return call->awaited.load(); }));
  ASSERT_TRUE(file->WriteWhole(1000, Pattern(1000, 2), {}, call).ok());
  ASSERT_TRUE(file->WriteWhole(2000, Pattern(300, 3), {}, std::make_shared<EndlessCall>()).ok());
  EXPECT_TRUE(closed.get().ok());
  EXPECT_EQ(cluster.counters().mutations, 1u);
  EXPECT_EQ(file->DirtyBytes(), 300u);
}

TEST(WholeAppendTest, AChunkWaitsForThePreviousOne) {
  FakeCluster cluster({.chunk_bytes = 64 << 10});
  const auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  for (int server = 1; server <= 3; ++server) cluster.server(server).Hold();
  ASSERT_TRUE(file->WriteWhole(0, Pattern(150'000, 1), {}, nullptr).ok());
  ASSERT_TRUE(FakeCluster::Eventually([&] { return cluster.server(1).held() != 0; }));
  EXPECT_FALSE(file->TakeCommit().size);
  EXPECT_EQ(cluster.counters().mutations, 1u);
  for (int server = 1; server <= 3; ++server) cluster.server(server).Release();
  ASSERT_TRUE(file->FlushRange(0, 1).ok());
  EXPECT_TRUE(file->Clean()) << "no part is acknowledged while a recovery could remove it";
}

TEST(WholeAppendTest, NoPartIsSentIfTheNextChunkIsRefused) {
  FakeCluster cluster({.chunk_bytes = 64 << 10});
  const auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->WriteWhole(0, Pattern(100, 1), {}, nullptr).ok());
  ASSERT_TRUE(file->Flush().ok());
  cluster.master().RefuseAnnounce({StatusCode::kNoSpace, "full"});
  ASSERT_TRUE(file->WriteWhole(100, Pattern(70'000, 2), {}, nullptr).ok());
  EXPECT_EQ(file->Flush().code(), StatusCode::kNoSpace);
  EXPECT_EQ(cluster.counters().mutations, 1u);
}

TEST(WholeAppendTest, AStreamOfLinesNeedsOneMutationPerMebibyte) {
  FakeCluster cluster;
  const auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const std::vector<std::byte> bytes = Pattern(3'000'000, 1);
  for (size_t at = 0; at < bytes.size(); at += 1000) {
    // Calls that never end keep the idle timer from adding mutations.
    ASSERT_TRUE(
        file->WriteWhole(at, std::span(bytes).subspan(at, 1000), {}, std::make_shared<WatchedCall>()).ok());
  }
  ASSERT_TRUE(cluster.Release(*file).ok());
  EXPECT_EQ(cluster.counters().mutations, 3u);
  EXPECT_EQ(ReadBack(cluster, bytes.size()), bytes);
}

TEST(WholeAppendTest, TheEndOfAnEarlierLeaseIsRefused) {
  FakeCluster cluster;
  const auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->WriteWhole(0, Pattern(100, 1), {}, nullptr).ok());
  ASSERT_TRUE(cluster.Release(*file).ok());
  cluster.OpenForWriting(*file, 500);
  EXPECT_EQ(file->WriteWhole(100, Pattern(100, 2), {}, nullptr).code(), StatusCode::kLeaseLost);
  EXPECT_TRUE(file->Clean());
  EXPECT_TRUE(file->WriteWhole(500, Pattern(100, 2), {}, nullptr).ok());
}

void MixAppendsWithOtherChanges(uint64_t chunk_bytes) {
  FakeCluster cluster({.chunk_bytes = chunk_bytes});
  const auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  std::mt19937_64 random(chunk_bytes);
  const std::vector<std::byte> source = Pattern(2 * kMebibyte, 1);
  std::vector<std::byte> model;
  std::shared_ptr<AppendCall> call;
  for (int step = 0; step < 300; ++step) {
    const size_t length = 1 + random() % (3 * kMebibyte / 2 >> step % 11);
    const auto data = std::span(source).subspan(random() % 1000, length);
    const size_t near_end = model.size() - std::min(model.size(), length);
    const std::span<std::byte> tail = std::span(model).subspan(near_end);
    switch (random() % 9) {
      case 0:
        ASSERT_TRUE(file->Write(near_end, data.first(tail.size()), {}).ok());
        std::ranges::copy(data.first(tail.size()), tail.begin());
        break;
      case 1:
        ASSERT_TRUE(file->Zero(near_end, length, {}).ok());
        std::ranges::fill(tail, std::byte{0});
        break;
      case 2:
        if (model.empty()) break;
        ASSERT_TRUE(file->TruncationSeq(near_end).ok());
        cluster.master().Shrink(near_end, chunk_bytes);
        ASSERT_TRUE(file->Truncate(near_end, {}).ok());
        model.resize(near_end);
        break;
      case 3: {
        std::vector<std::byte> read(tail.size());
        ASSERT_TRUE(file->Read(near_end, read).ok());
        ASSERT_TRUE(std::ranges::equal(read, tail)) << "step " << step;
        break;
      }
      default:
        if (random() % 2 == 0) call = random() % 2 == 0 ? nullptr : std::make_shared<WatchedCall>();
        ASSERT_TRUE(file->WriteWhole(model.size(), data, {}, call).ok());
        model.insert(model.end(), data.begin(), data.end());
    }
  }
  ASSERT_TRUE(cluster.Release(*file).ok());
  EXPECT_TRUE(ReadBack(cluster, model.size()) == model);
  EXPECT_EQ(cluster.dirty().used_bytes(), 0u);
}

TEST(WholeAppendTest, AppendsMixWithOtherChangesInSmallChunks) { MixAppendsWithOtherChanges(64 << 10); }
TEST(WholeAppendTest, AppendsMixWithOtherChangesInLargeChunks) { MixAppendsWithOtherChanges(2 * kMebibyte); }

}  // namespace
}  // namespace cairn::client::testing
