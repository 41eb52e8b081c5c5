// FileData as a writer, against chunkservers in this process.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <random>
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

TEST(FileDataWrite, SequentialWritesOverSeveralChunksArriveOnAllReplicas) {
  const ManualClock clock(SystemClock::Get()->NowNanos());  // stands: nothing leaves because the writer seems idle
  FakeCluster cluster({.clock = &clock, .data = testing::Patient()});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const auto data = Pattern(11 * kMiB + 12345, 1);
  for (size_t at = 0; at < data.size(); at += 100'000) {
    const size_t n = std::min<size_t>(100'000, data.size() - at);
    ASSERT_TRUE(file->Write(at, std::span(data).subspan(at, n), kNow).ok());
  }
  EXPECT_EQ(file->Size(), data.size());
  ASSERT_EQ(file->Flush().ToString(), "ok");
  EXPECT_EQ(file->DirtyBytes(), 0u);
  Result<PendingCommit> commit = file->FlushAndSeal(nullptr);
  ASSERT_TRUE(commit.ok()) << commit.status().ToString();
  EXPECT_EQ(commit->size, data.size());
  EXPECT_EQ(commit->mtime, kNow);
  cluster.master().Apply(*commit);
  file->Detach();
  EXPECT_TRUE(ReadBack(cluster, data.size()) == data);
  for (const SealedChunk& seal : commit->seals) {
    if (!seal.never_begun) {
      EXPECT_EQ(seal.carriers.size(), 3u);
    }
  }
  // Mutations of a stream have the largest size: 12 pieces, three times.
  EXPECT_EQ(cluster.counters().mutations, 12u);
  EXPECT_EQ(cluster.requests(MessageType::kMutate), 36);
  EXPECT_EQ(cluster.dirty().used_bytes(), 0u);
}

TEST(FileDataWrite, ASmallFileCostsOneMutationAndOneSealPerReplica) {
  const ManualClock clock(SystemClock::Get()->NowNanos());  // stands: nothing leaves because the writer seems idle
  FakeCluster cluster({.clock = &clock, .data = testing::Patient()});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const auto data = Pattern(5000, 2);
  for (size_t at = 0; at < data.size(); at += 100) {
    ASSERT_TRUE(file->Write(at, std::span(data).subspan(at, 100), kNow).ok());
  }
  ASSERT_EQ(file->Flush().ToString(), "ok");
  EXPECT_GE(cluster.requests(MessageType::kMutate), 2);  // the quorum has it
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  EXPECT_EQ(cluster.requests(MessageType::kMutate), 3);
  EXPECT_EQ(cluster.requests(MessageType::kSeal), 3);
  EXPECT_EQ(cluster.master().announces(), 1);
  EXPECT_TRUE(ReadBack(cluster, data.size()) == data);
  EXPECT_EQ(cluster.requests(MessageType::kRead), 1);
}

TEST(FileDataWrite, DataLeavesByItselfAfterAShortIdle) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(3000, 3), kNow).ok());
  EXPECT_TRUE(FakeCluster::Eventually([&] { return file->DirtyBytes() == 0; }));
  EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.requests(MessageType::kMutate) == 3; }));
}

TEST(FileDataWrite, OverwritesOfBufferedBytesMergeInMemory) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  auto data = Pattern(4096, 4);
  for (int i = 0; i < 50; ++i) {
    data = Pattern(4096, 100 + static_cast<uint32_t>(i));
    ASSERT_TRUE(file->Write(0, data, kNow).ok());
  }
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  EXPECT_LE(cluster.counters().mutations, 3u);  // one, unless the idle flush came in between
  EXPECT_TRUE(ReadBack(cluster, 4096) == data);
}

// Random writes, zeroings, truncations, flushes, lease changes and reads against a plain vector.
class FileDataModel : public ::testing::TestWithParam<std::tuple<int, uint64_t>> {};

TEST_P(FileDataModel, AgreesWithAPlainVector) {
  const auto [seed, chunk_bytes] = GetParam();
  std::mt19937_64 random(static_cast<uint64_t>(seed));
  FakeCluster cluster({.chunk_bytes = chunk_bytes});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  std::vector<std::byte> model;
  const uint64_t limit = 3 * chunk_bytes + 100'000;
  for (int step = 0; step < 250; ++step) {
    const uint64_t offset = random() % limit;
    const uint64_t most = random() % 4 == 0 ? 300'000 : 9'000;
    const uint64_t length = std::min(limit - offset, 1 + random() % most);
    switch (random() % 16) {
      case 0:
        ASSERT_EQ(file->Flush().ToString(), "ok");
        break;
      case 1:
        ASSERT_TRUE(file->FlushDurable().ok());
        break;
      case 2: {  // give the lease back, take a new one
        ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
        if (random() % 2 == 0) file = cluster.NewFile();
        cluster.OpenForWriting(*file, model.size());
        break;
      }
      case 3: {
        const uint64_t size = random() % limit;
        const Result<uint64_t> seq = file->TruncationSeq(size);
        ASSERT_TRUE(seq.ok());
        if (random() % 8 == 0) {  // refused by the master
          file->CancelTruncation();
          break;
        }
        if (size < model.size()) cluster.master().Shrink(size, chunk_bytes);
        ASSERT_TRUE(file->Truncate(size, kNow).ok());
        model.resize(size);
        break;
      }
      case 4:
        ASSERT_TRUE(file->Zero(offset, length, kNow).ok());
        for (uint64_t i = offset; i < std::min<uint64_t>(offset + length, model.size()); ++i)
          model[i] = std::byte{0};
        break;
      case 5:
      case 6:
      case 7:
      case 8: {
        std::vector<std::byte> got(length);
        const Result<size_t> read = file->Read(offset, got);
        ASSERT_TRUE(read.ok()) << read.status().ToString();
        const size_t expected = offset >= model.size() ? 0 : std::min<size_t>(length, model.size() - offset);
        ASSERT_EQ(*read, expected);
        for (size_t i = 0; i < expected; ++i) {
          ASSERT_EQ(got[i], model[offset + i]) << "step " << step << " byte " << offset + i;
        }
        break;
      }
      default: {
        const auto data = Pattern(length, static_cast<uint32_t>(random()));
        ASSERT_TRUE(file->Write(offset, data, kNow).ok());
        if (model.size() < offset + length) model.resize(offset + length);
        std::copy(data.begin(), data.end(), model.begin() + static_cast<ptrdiff_t>(offset));
      }
    }
    ASSERT_EQ(file->Size(), model.size());
  }
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  if (!model.empty()) {
    EXPECT_TRUE(ReadBack(cluster, model.size()) == model);
  }
  EXPECT_EQ(cluster.dirty().used_bytes(), 0u);
  file.reset();
  EXPECT_EQ(cluster.clean().used_bytes(), 0u);
  for (int number = 1; number <= 3; ++number) EXPECT_EQ(cluster.server(number).bad_checksums(), 0u);
}

INSTANTIATE_TEST_SUITE_P(Seeds, FileDataModel,
                         ::testing::Combine(::testing::Range(0, 8), ::testing::Values(64 << 10, 1 << 20)));

TEST(FileDataWrite, WritersWaitAtTheBoundOfBufferedBytes) {
  ClusterOptions options;
  options.dirty_limit_bytes = 4 * kMiB;
  options.data.write_timeout_ms = 60'000;
  FakeCluster cluster(options);
  for (int number = 1; number <= 3; ++number) cluster.server(number).Hold();
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const auto data = Pattern(12 * kMiB, 12);
  std::atomic<bool> written{false};
  std::thread writer([&] {
    EXPECT_TRUE(file->Write(0, data, kNow).ok());
    written = true;
  });
  EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.dirty().used_bytes() == 4 * kMiB; }));
  EXPECT_FALSE(written);
  EXPECT_LE(cluster.dirty().used_bytes(), 4 * kMiB);
  for (int number = 1; number <= 3; ++number) cluster.server(number).Release();
  writer.join();
  ASSERT_EQ(file->Flush().ToString(), "ok");
  EXPECT_EQ(cluster.dirty().used_bytes(), 0u);
}

TEST(FileDataSeal, ChunksThatWereOnlyAnnouncedAreReportedAsNeverBegun) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(
      file->Write(0, Pattern(3 * kMiB, 17), kNow).ok());  // past half of chunk 0: chunk 1 is announced ahead
  EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.master().Chunks().size() > 1; }));
  ASSERT_EQ(file->Flush().ToString(), "ok");
  Result<PendingCommit> commit = file->FlushAndSeal(nullptr);
  ASSERT_TRUE(commit.ok());
  int begun = 0, never = 0;
  for (const SealedChunk& seal : commit->seals) ++(seal.never_begun ? never : begun);
  EXPECT_EQ(begun, 1);
  EXPECT_GE(never, 1);
  EXPECT_EQ(file->Write(0, Pattern(10, 1), kNow).code(), StatusCode::kLeaseLost);
  std::vector<std::byte> bytes(3 * kMiB);
  ASSERT_TRUE(file->Read(0, bytes).ok());
  EXPECT_TRUE(bytes == Pattern(3 * kMiB, 17));
}

TEST(FileDataSeal, DiscardDropsWhatNobodyWillRead) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  for (int number = 1; number <= 3; ++number) cluster.server(number).Hold();
  ASSERT_TRUE(file->Write(0, Pattern(2 * kMiB, 18), kNow).ok());
  file->Discard();
  EXPECT_EQ(file->DirtyBytes(), 0u);
  EXPECT_EQ(cluster.dirty().used_bytes(), 0u);
  file->Detach();
  EXPECT_EQ(file->LastWriteError().number, 0u);
}

// A file of nearly 2^63 bytes with two bytes in it: what is asked for and kept goes by its chunks, not by its
// length.
TEST(FileDataWrite, AHugeHoleCostsNothing) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  constexpr uint64_t kHuge = (uint64_t{1} << 63) - 1;
  ASSERT_TRUE(file->Truncate(kHuge, kNow).ok());
  const auto byte = Pattern(1, 1);
  ASSERT_TRUE(file->Write(5, byte, kNow).ok());
  ASSERT_EQ(file->Write(kHuge - 1, byte, kNow).ToString(), "ok");
  EXPECT_EQ(file->Write(kHuge, byte, kNow).code(), StatusCode::kFileTooLarge);
  const int before = cluster.master().layouts();
  ASSERT_EQ(file->FlushDurable().ToString(), "ok");
  ASSERT_EQ(file->Zero(4096, kHuge - 8192, kNow).ToString(), "ok");
  ASSERT_EQ(file->FlushDurable().ToString(), "ok");
  EXPECT_LE(cluster.master().layouts() - before, 6);
  EXPECT_LE(file->AllocatedChange(), 2 * 4096);
  std::vector<std::byte> got(4);
  const Result<size_t> read = file->Read(kHuge / 2, got);
  ASSERT_TRUE(read.ok()) << read.status().ToString();
  EXPECT_EQ(got, std::vector<std::byte>(4));
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
}

}  // namespace
}  // namespace cairn::client
