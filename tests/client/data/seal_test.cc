// Chunks that are closed while the lease stays, and written again.
#include <gtest/gtest.h>

#include "tests/client/data/fake_cluster.h"

namespace cairn::client {
namespace {

using testing::ClusterOptions;
using testing::FakeCluster;
using testing::Pattern;
using wire::MessageType;

constexpr TimeSpec kNow{.seconds = 1000};

std::vector<std::byte> ReadAll(FileData& file, size_t bytes) {
  std::vector<std::byte> data(bytes);
  const Result<size_t> got = file.Read(0, data);
  EXPECT_TRUE(got.ok()) << got.status().ToString();
  EXPECT_EQ(got.ok() ? *got : 0, bytes);
  return data;
}

int SealedReplicas(FakeCluster& cluster, ChunkId chunk, Stamp stamp) {
  int sealed = 0;
  for (int number = 1; number <= 3; ++number) {
    const auto replica = cluster.server(number).Find(chunk);
    sealed += replica && replica->state.sealed == stamp.epoch && replica->state.accepted == stamp;
  }
  return sealed;
}

// From then on it can be read from the files of the same machine.
TEST(FileDataSeal, AChunkThatIsReadAtRandomAfterItWasWrittenIsSealedAtOnce) {
  ClusterOptions options;
  options.data.read_ahead_bytes = 0;  // a read that was late once would bring the rest of the file
  FakeCluster cluster(options);
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const std::vector<std::byte> data = Pattern(1 << 20, 1);
  ASSERT_TRUE(file->Write(0, data, kNow).ok());
  ASSERT_TRUE(file->FlushDurable().ok());  // the replicas are asked as soon as the last of them has it too
  std::vector<std::byte> page(4096);
  const auto read = [&](int times) {
    for (int i = 0; i < times; ++i) {
      const uint64_t offset = static_cast<uint64_t>(i * 37 % 256) * page.size();
      ASSERT_TRUE(file->Read(offset, page).ok());
      EXPECT_TRUE(std::equal(page.begin(), page.end(), data.begin() + static_cast<ptrdiff_t>(offset)));
    }
  };
  read(20);
  EXPECT_EQ(cluster.requests(MessageType::kSeal), 0);
  EXPECT_TRUE(FakeCluster::Eventually([&] {
    read(1);
    return file->SealIdle(3'600'000).to_tell;
  }));
  read(20);
}

TEST(FileDataSeal, AnIdleChunkIsSealedUnderTheLeaseAndWrittenAgainInAFreshEpoch) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  std::vector<std::byte> data = Pattern(10'000, 1);
  ASSERT_TRUE(file->Write(0, data, kNow).ok());
  EXPECT_FALSE(file->SealIdle(3'600'000).closed) << "it was written to a moment ago";
  ASSERT_TRUE(file->Flush().ok());
  EXPECT_FALSE(file->SealIdle(3'600'000).closed);
  EXPECT_EQ(cluster.requests(MessageType::kSeal), 0);
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file->SealIdle(0).closed; }));
  EXPECT_TRUE(file->SealIdle(0).to_tell);
  const ChunkPlace first = cluster.master().Chunk(0);
  EXPECT_FALSE(first.sealed.epoch) << "the master was not told yet";
  EXPECT_GE(SealedReplicas(cluster, first.chunk, {first.config.epoch, 1}), 2);
  EXPECT_EQ(ReadAll(*file, data.size()), data);

  // The next write opens it again: the seal is told first, or the master could not know that the old epoch is over.
  const std::vector<std::byte> more = Pattern(5'000, 2);
  ASSERT_TRUE(file->Write(8'000, more, kNow).ok());
  data.resize(13'000);
  std::copy(more.begin(), more.end(), data.begin() + 8'000);
  EXPECT_EQ(ReadAll(*file, data.size()), data) << "before it is opened again";
  const Status flushed = file->Flush();
  ASSERT_TRUE(flushed.ok()) << flushed.ToString();
  const ChunkPlace again = cluster.master().Chunk(0);
  EXPECT_EQ(again.sealed, (Stamp{first.config.epoch, 1}));
  EXPECT_GT(again.config.epoch, first.config.epoch);
  EXPECT_EQ(again.config.base, again.sealed);
  EXPECT_EQ(ReadAll(*file, data.size()), data);
  ASSERT_TRUE(cluster.Release(*file).ok());
  const ChunkPlace last = cluster.master().Chunk(0);
  EXPECT_EQ(last.sealed, (Stamp{again.config.epoch, 2}));
  EXPECT_EQ(last.length, data.size());
  file->AttachRead(data.size(), {});
  EXPECT_EQ(ReadAll(*file, data.size()), data);
  EXPECT_EQ(cluster.counters().dropped_members, 0u);
}

TEST(FileDataSeal, WhatIsWrittenWhileTheSealIsUnderWayIsNotLost) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(4096, 3), kNow).ok());
  ASSERT_TRUE(file->Flush().ok());
  for (int number : {1, 2, 3}) cluster.server(number).Hold();
  EXPECT_FALSE(file->SealIdle(0).closed);
  const std::vector<std::byte> late = Pattern(6000, 4);
  ASSERT_TRUE(file->Write(0, late, kNow).ok());
  EXPECT_EQ(ReadAll(*file, late.size()), late);
  ASSERT_TRUE(FakeCluster::Eventually([&] { return cluster.requests(MessageType::kSeal) >= 2; }));
  for (int number : {1, 2, 3}) cluster.server(number).Release();
  const Status flushed = file->Flush();
  ASSERT_TRUE(flushed.ok()) << flushed.ToString();
  EXPECT_EQ(cluster.master().Chunk(0).length, 4096u) << "the seal is of what was there before";
  ASSERT_TRUE(cluster.Release(*file).ok());
  EXPECT_EQ(cluster.master().Chunk(0).length, late.size());
  file->AttachRead(late.size(), {});
  EXPECT_EQ(ReadAll(*file, late.size()), late);
}

TEST(FileDataSeal, GivingTheLeaseBackDuringASealWritesWhatCameMeanwhile) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(4096, 5), kNow).ok());
  ASSERT_TRUE(file->Flush().ok());
  for (int number : {1, 2, 3}) cluster.server(number).Hold();
  EXPECT_FALSE(file->SealIdle(0).closed);
  const std::vector<std::byte> late = Pattern(4096, 6);
  ASSERT_TRUE(file->Write(0, late, kNow).ok());
  std::thread release([&] {
    EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.requests(MessageType::kSeal) >= 2; }));
    for (int number : {1, 2, 3}) cluster.server(number).Release();
  });
  const Status released = cluster.Release(*file);
  release.join();
  ASSERT_TRUE(released.ok()) << released.ToString();
  file->AttachRead(late.size(), {});
  EXPECT_EQ(ReadAll(*file, late.size()), late);
}

TEST(FileDataSeal, AnAnnouncedChunkIsReadBeforeItsFirstWrite) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const std::vector<std::byte> data = Pattern(9000, 7);
  ASSERT_TRUE(file->Write(0, data, kNow).ok());
  ASSERT_TRUE(cluster.Release(*file).ok());
  // As a write lease on a small file is granted: its chunk is opened with it.
  const Epoch lease = cluster.master().NewLease();
  auto places = cluster.master().Announce(InodeId(7), lease, 0, 1, {});
  ASSERT_TRUE(places.ok());
  file->AttachWrite(lease, data.size(), *places);
  EXPECT_EQ(ReadAll(*file, data.size()), data);
}

TEST(FileDataSeal, SealsOfManyFilesShareARequest) {
  FakeCluster cluster;
  std::vector<std::unique_ptr<FileData>> files;
  for (int i = 0; i < 5; ++i) {
    files.push_back(cluster.NewFile());
    files.back()->AttachWrite(cluster.master().NewLease(), 0,
                              *cluster.master().Announce(InodeId(7), Epoch(1), static_cast<uint64_t>(i), 1, {}));
  }
  // One chunk each, of a file of its own as far as the data path is concerned.
  for (size_t i = 0; i < files.size(); ++i) {
    ASSERT_TRUE(files[i]->Write(i << 22, Pattern(100, 8), kNow).ok());
    ASSERT_TRUE(files[i]->Flush().ok());
  }
  {
    const SealGatherer::Hold hold(&cluster.seals());
    for (auto& file : files) EXPECT_FALSE(file->SealIdle(0).closed);
    EXPECT_EQ(cluster.requests(MessageType::kSeal), 0);
  }
  for (auto& file : files) EXPECT_TRUE(FakeCluster::Eventually([&] { return file->SealIdle(0).closed; }));
  // One for each server; a member beyond the quorum that is late with its mutation gets its seal behind that.
  EXPECT_LE(cluster.requests(MessageType::kSeal), 3 + static_cast<int>(files.size()));
}

// What fsync has to cover may be a sealed chunk that another thread opens again while the disks are waited for.
TEST(FileDataSeal, ASyncCoversASealedChunkThatIsOpenedAgainMeanwhile) {
  FakeCluster cluster({.data = testing::ShortTimeouts()});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(4096, 10), kNow).ok());
  ASSERT_TRUE(file->Flush().ok());
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file->SealIdle(0).closed; }));
  const ChunkPlace before = cluster.master().Chunk(0);
  const auto durable = [&] {
    int count = 0;
    for (int number : {1, 2, 3}) {
      const auto replica = cluster.server(number).Find(before.chunk);
      count += replica && replica->durable >= (Stamp{before.config.epoch, 1});
    }
    return count;
  };
  for (int number : {1, 2, 3})
    cluster.server(number).Refuse(MessageType::kFlush, Status(StatusCode::kUnavailable, "the disk is busy"));
  Status synced;
  int durable_then = 0;
  std::thread sync([&] {
    synced = file->FlushDurable();
    durable_then = durable();
  });
  EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.requests(MessageType::kFlush) >= 2; }));
  EXPECT_TRUE(file->Write(4096, Pattern(1000, 11), kNow).ok());
  sync.join();
  if (synced.ok()) {
    EXPECT_GE(durable_then, 2) << "it said so without a disk";
  }
  for (int number : {1, 2, 3}) cluster.server(number).Refuse(MessageType::kFlush, Status::Ok());
  EXPECT_TRUE(FakeCluster::Eventually([&] { return file->FlushDurable().ok(); }));
  EXPECT_GE(durable(), 2);
}

// The chunk was idle; what is written now waits for its seal, and nothing else of the file could tell that it never ends.
TEST(FileDataSeal, AWriteBehindASealWithoutAQuorumIsRefusedInTime) {
  FakeCluster cluster({.data = testing::ShortTimeouts()});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(100, 9), kNow).ok());
  ASSERT_TRUE(file->Flush().ok());
  for (int number : {1, 2}) cluster.server(number).Kill();
  EXPECT_FALSE(file->SealIdle(0).closed);
  ASSERT_TRUE(file->Write(100, Pattern(100, 10), kNow).ok());
  EXPECT_EQ(file->Flush().code(), StatusCode::kNoQuorum);
}

// Its own deadline is that of a laggard: too late to find others for the write.
TEST(FileDataSeal, AMemberThatIsSilentDuringASealIsReplacedForTheWriteBehindIt) {
  FakeCluster cluster({.servers = 2, .replicas = 2, .quorum = 2, .data = {.write_timeout_ms = 3000, .laggard_timeout_ms = 60'000}});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(100, 9), kNow).ok());
  ASSERT_TRUE(file->Flush().ok());
  cluster.server(2).Hold();
  EXPECT_FALSE(file->SealIdle(0).closed);
  ASSERT_TRUE(file->Write(100, Pattern(100, 10), kNow).ok());
  std::thread release([&] {
    EXPECT_TRUE(FakeCluster::Eventually([&] { return !cluster.master().Reports().empty(); }));
    cluster.server(2).Release();
  });
  const Status flushed = file->Flush();
  EXPECT_TRUE(flushed.ok()) << flushed.ToString();
  release.join();
}

// The master does not know of the seal yet and shows the chunk as open, which is no reason to take it for a hole.
TEST(FileDataSeal, ASealedChunkIsReadAgainWhenItsCarriersWereAwayBeforeTheMasterHeardOfIt) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  const std::vector<std::byte> data = Pattern(4096, 12);
  ASSERT_TRUE(file->Write(0, data, kNow).ok());
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file->SealIdle(0).closed; }));
  const auto refuse_reads = [&](const Status& status) {
    for (int number : {1, 2, 3}) cluster.server(number).Refuse(MessageType::kRead, status);
  };
  refuse_reads(Status(StatusCode::kUnavailable, "restarting"));
  cluster.master().AfterLayout([&] { refuse_reads(Status::Ok()); });
  EXPECT_EQ(ReadAll(*file, data.size()), data);
  EXPECT_GE(cluster.master().layouts(), 1);
}

// A layout is asked for in batches, so that the answer also speaks of chunks that are opened meanwhile.
TEST(FileDataSeal, AnOlderLayoutDoesNotReplaceWhatWasAnnouncedSince) {
  constexpr uint64_t kChunk = 4 << 20;
  for (const bool reopened : {true, false}) {
    FakeCluster cluster;
    auto file = cluster.NewFile();
    cluster.OpenForWriting(*file, 3 * kChunk);
    std::vector<std::byte> data = Pattern(4096, 13);
    const auto seal = [&] { return FakeCluster::Eventually([&] { return file->SealIdle(0).closed; }); };
    if (reopened) {
      ASSERT_TRUE(file->Write(2 * kChunk, data, kNow).ok());
      ASSERT_TRUE(seal());
    }
    cluster.master().AfterLayout([&] {
      if (!reopened) {  // the answer has no such chunk
        EXPECT_TRUE(file->Write(2 * kChunk, data, kNow).ok());
        EXPECT_TRUE(seal());
        return;
      }
      // The chunk behind a stream is announced ahead.
      EXPECT_TRUE(file->Write(kChunk + 3 * kChunk / 4, data, kNow).ok());
      EXPECT_TRUE(file->Flush().ok());
      EXPECT_TRUE(file->TruncationSeq(2 * kChunk).ok());  // waits for the answer
      file->CancelTruncation();
    });
    std::vector<std::byte> got(data.size());
    ASSERT_TRUE(file->Read(0, got).ok());
    ASSERT_TRUE(file->Read(2 * kChunk, got).ok());
    EXPECT_EQ(got, data) << reopened;
    std::copy_n(Pattern(100, 14).begin(), 100, data.begin());
    ASSERT_TRUE(file->Write(2 * kChunk, std::span(data).first(100), kNow).ok());
    const Status flushed = file->Flush();
    ASSERT_TRUE(flushed.ok()) << flushed.ToString();
    ASSERT_TRUE(file->Read(2 * kChunk, got).ok());
    EXPECT_EQ(got, data) << reopened;
  }
}

TEST(FileDataSeal, ASealWithoutAQuorumNamesThoseWhoDidNotConfirmIt) {
  FakeCluster cluster({.data = testing::ShortTimeouts()});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(100, 9), kNow).ok());
  ASSERT_TRUE(file->Flush().ok());
  for (int number : {1, 2, 3}) cluster.server(number).Hold();
  const auto sealed = file->FlushAndSeal(nullptr);
  ASSERT_FALSE(sealed.ok());
  EXPECT_NE(sealed.status().message().find("0 of the 2 confirmations"), std::string::npos) << sealed.status().message();
}

}  // namespace
}  // namespace cairn::client
