// FileData as a reader, against chunkservers in this process.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <future>
#include <map>
#include <random>
#include <thread>

#include "client/io/server_caller.h"
#include "client/read/read_ahead.h"
#include "client/read/read_deadline.h"
#include "client/read/replica_ranker.h"
#include "tests/client/data/fake_cluster.h"

namespace cairn::client {
namespace {

using testing::ClusterOptions;
using testing::FakeCluster;
using ::testing::HasSubstr;
using testing::Pattern;
using wire::MessageType;

constexpr uint64_t kMiB = 1 << 20;
constexpr TimeSpec kNow{.seconds = 1000};

// For tests that count hedges: only a server that is held causes one, not a machine that stalls for a moment.
FileDataOptions LateHedges() {
  FileDataOptions options = testing::Patient();
  options.hedge_after_ms = 1500;
  return options;
}

// The number of the server that a reader of NewFile() asks at `turn`, counted from 0, for the first chunk.
int AskedAt(FakeCluster& cluster, size_t turn) {
  const FileDataContext& context = cluster.context();
  const ReplicaRanker ranker(InodeId(7), context.options, *context.clock, *context.servers, *context.transport);
  return static_cast<int>(ranker.Rank({ServerId{1}, ServerId{2}, ServerId{3}}, cluster.master().Chunk(0).chunk).at(turn).value());
}

void Store(FakeCluster& cluster, const std::vector<std::byte>& data) {
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, data, kNow).ok());
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
}

TEST(FileDataRead, ASequentialStreamIsReadAheadOnceAndOverAllChunks) {
  FakeCluster cluster({.data = testing::Patient()});
  const auto data = Pattern(19 * kMiB + 777, 1);
  Store(cluster, data);
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), {});
  std::vector<std::byte> got(data.size());
  for (size_t at = 0; at < data.size(); at += 128 << 10) {
    const size_t n = std::min<size_t>(128 << 10, data.size() - at);
    const Result<size_t> read = file->Read(at, std::span(got).subspan(at, n));
    ASSERT_TRUE(read.ok()) << read.status().ToString();
    ASSERT_EQ(*read, n);
  }
  EXPECT_TRUE(got == data);
  uint64_t sent = 0;
  for (int number = 1; number <= 3; ++number) sent += cluster.server(number).read_bytes();
  EXPECT_LE(sent, data.size() + kMiB / 4);                  // nothing twice
  EXPECT_LE(cluster.requests(MessageType::kRead), 19 + 8);  // a mebibyte at a time
  EXPECT_LE(cluster.master().layouts(), 2);
}

TEST(FileDataRead, RandomSeeksWithStretchesOfSequentialReadsAreCorrect) {
  FakeCluster cluster;
  const auto data = Pattern(13 * kMiB + 5, 2);
  Store(cluster, data);
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), {});
  std::mt19937_64 random(3);
  for (int i = 0; i < 150; ++i) {
    uint64_t at = random() % data.size();
    const int stretch = random() % 3 == 0 ? 12 : 1;
    for (int j = 0; j < stretch && at < data.size(); ++j) {
      const uint64_t n = 1 + random() % 200'000;
      std::vector<std::byte> got(n);
      const Result<size_t> read = file->Read(at, got);
      ASSERT_TRUE(read.ok()) << read.status().ToString();
      ASSERT_EQ(*read, std::min<uint64_t>(n, data.size() - at));
      ASSERT_TRUE(std::equal(got.begin(), got.begin() + static_cast<ptrdiff_t>(*read),
                             data.begin() + static_cast<ptrdiff_t>(at)));
      at += n;
    }
  }
  EXPECT_LE(cluster.clean().used_bytes(), 16 * kMiB);
  file->Detach();  // which keeps it for the next read lease
  file.reset();
  EXPECT_EQ(cluster.clean().used_bytes(), 0u);
}

TEST(FileDataRead, ARandomBlockCostsOneRequestOfThatBlock) {
  FakeCluster cluster({.data = testing::Patient()});
  const auto data = Pattern(4 * kMiB, 4);
  Store(cluster, data);
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), cluster.master().Chunks());
  std::vector<std::byte> got(4096);
  for (uint64_t block : {900, 17, 333, 501}) {
    ASSERT_TRUE(file->Read(block * 4096, got).ok());
    EXPECT_TRUE(std::equal(got.begin(), got.end(), data.begin() + static_cast<ptrdiff_t>(block * 4096)));
  }
  EXPECT_EQ(cluster.requests(MessageType::kRead), 4);
  uint64_t sent = 0;
  for (int number = 1; number <= 3; ++number) sent += cluster.server(number).read_bytes();
  EXPECT_EQ(sent, 4 * 4096u);
  EXPECT_EQ(cluster.master().layouts(), 0);
}

size_t AllConnections(FakeCluster& cluster) {
  return cluster.server(1).connections() + cluster.server(2).connections() + cluster.server(3).connections();
}

// Connections of the caller's threads beside those of the event loop show who carried a read out.
TEST(FileDataRead, ASmallReadIsCarriedOutByItsCaller) {
  FakeCluster cluster({.data = testing::Patient()});
  const auto data = Pattern(4 * kMiB, 5);
  Store(cluster, data);
  const size_t before = AllConnections(cluster);
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), cluster.master().Chunks());
  std::vector<std::byte> large(300'000), small(4096);
  ASSERT_TRUE(file->Read(1'000'000, large).ok());
  EXPECT_EQ(AllConnections(cluster), before);
  for (const uint64_t at : {3'000'000, 17, 2'222'222}) {
    const Result<size_t> read = file->Read(at, small);
    ASSERT_TRUE(read.ok());
    ASSERT_EQ(*read, small.size());
    EXPECT_TRUE(std::equal(small.begin(), small.end(), data.begin() + static_cast<ptrdiff_t>(at)));
  }
  EXPECT_EQ(AllConnections(cluster), before + 1);  // always the same carrier of one chunk
  EXPECT_EQ(cluster.requests(MessageType::kRead), 4);
}

TEST(FileDataRead, AfterASmallReadThatWasNotAnsweredOthersAreAsked) {
  FakeCluster cluster({.data = LateHedges()});
  const auto data = Pattern(2 * kMiB, 6);
  Store(cluster, data);
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), cluster.master().Chunks());
  std::vector<std::byte> got(4096);
  ASSERT_TRUE(file->Read(8192, got).ok());
  int carrier = 1;
  while (cluster.server(carrier).requests()[MessageType::kRead] == 0) ++carrier;
  cluster.server(carrier).Hold();
  for (const uint64_t at : {900'000, 100'000, 1'500'000}) {
    ASSERT_TRUE(file->Read(at, got).ok());
    EXPECT_TRUE(std::equal(got.begin(), got.end(), data.begin() + static_cast<ptrdiff_t>(at)));
  }
  EXPECT_EQ(cluster.server(carrier).requests()[MessageType::kRead], 2) << "it was asked again while it is suspect";
  cluster.server(carrier).Release();
}

TEST(FileDataRead, HolesAndWhatLiesBeyondAChunksLengthAreZeros) {
  FakeCluster cluster;
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(100, Pattern(50, 5), kNow).ok());
  ASSERT_TRUE(file->Write(9 * kMiB, Pattern(50, 6), kNow).ok());
  ASSERT_TRUE(file->Truncate(20 * kMiB, kNow).ok());
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  file->AttachRead(20 * kMiB, {});
  std::vector<std::byte> got(20 * kMiB + 100, std::byte{0xFF});
  const Result<size_t> read = file->Read(0, got);
  ASSERT_TRUE(read.ok());
  EXPECT_EQ(*read, 20 * kMiB);
  std::vector<std::byte> expected(20 * kMiB);
  const auto first = Pattern(50, 5), second = Pattern(50, 6);
  std::copy(first.begin(), first.end(), expected.begin() + 100);
  std::copy(second.begin(), second.end(), expected.begin() + static_cast<ptrdiff_t>(9 * kMiB));
  got.resize(20 * kMiB);
  EXPECT_TRUE(got == expected);
}

TEST(FileDataRead, AMissingReplicaIsNeverAHole) {
  FakeCluster cluster({.data = testing::ShortTimeouts()});
  const auto data = Pattern(300'000, 14);
  Store(cluster, data);
  for (int missing = 1; missing <= 3; ++missing) {
    cluster.server(missing).Refuse(MessageType::kRead, Status(StatusCode::kUnknownChunk, "no such chunk here"));
    for (const size_t bytes : {size_t{4096}, data.size()}) {  // small reads have a path of their own
      auto file = cluster.NewFile();
      file->AttachRead(data.size(), cluster.master().Chunks());
      std::vector<std::byte> got(bytes);
      const Result<size_t> read = file->Read(0, got);
      ASSERT_EQ(read.ok(), missing < 3) << missing << " missing: " << read.status().ToString();
      EXPECT_TRUE(!read.ok() || std::equal(got.begin(), got.end(), data.begin())) << missing << " missing";
    }
  }
}

TEST(FileDataRead, AnOutdatedLayoutIsReplacedWithoutWaitingForAServerThatIsDown) {
  FakeCluster cluster({.data = testing::ShortTimeouts()});
  const auto data = Pattern(300'000, 15);
  Store(cluster, data);
  cluster.server(1).Refuse(MessageType::kRead, Status(StatusCode::kUnknownChunk, "it has moved"));
  cluster.server(2).Hold();
  ServerEntry down = *cluster.directory().Find(ServerId(2));
  down.alive = false;
  cluster.directory().Update({down});
  auto outdated = cluster.master().Chunks();
  for (ChunkPlace& place : outdated) place.config.members = place.carriers = {ServerId(1), ServerId(2)};
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), outdated);
  std::vector<std::byte> got(data.size());
  ASSERT_TRUE(file->Read(0, got).ok());
  EXPECT_EQ(got, data);
}

// The master may recall a write lease before its grant has left, and the chunk stays open until the answer.
TEST(FileDataRead, AReaderOfAnOpenChunkLetsARecallPass) {
  FakeCluster cluster({.data = {.read_timeout_ms = 5'000}});
  auto writer = cluster.NewFile();
  cluster.OpenForWriting(*writer);
  auto data = Pattern(1000, 15);
  ASSERT_TRUE(writer->Write(0, data, kNow).ok());
  ASSERT_TRUE(writer->Flush().ok());
  auto reader = cluster.NewFile();
  reader->AttachRead(data.size(), cluster.master().Chunks());
  reader->ExpediteReads(true);
  EXPECT_EQ(reader->Read(0, data).code(), StatusCode::kLeaseLost);
  EXPECT_EQ(reader->Seek(0, /*data=*/true).code(), StatusCode::kLeaseLost);
}

// A file whose cached layout names only cs4, which is silent. Nobody has said that it is down.
std::unique_ptr<FileData> FileOfRemovedServer(FakeCluster& cluster, uint64_t size) {
  auto outdated = cluster.master().Chunks();
  for (ChunkPlace& place : outdated) place.config.members = place.carriers = {ServerId(4)};
  auto file = cluster.NewFile();
  file->AttachRead(size, outdated);
  return file;
}

TEST(FileDataRead, OnlyTheFirstFileWaitsForARemovedServer) {
  FakeCluster cluster({.servers = 4, .data = {.read_timeout_ms = 30'000, .hedge_after_ms = 400}});
  const auto data = Pattern(300'000, 15);
  Store(cluster, data);
  cluster.server(4).Hold();
  const auto began = std::chrono::steady_clock::now();
  for (const size_t bytes : {4096, 300'000}) {
    for (int i = 0; i < 10; ++i) {
      std::vector<std::byte> got(bytes);
      ASSERT_TRUE(FileOfRemovedServer(cluster, data.size())->Read(0, got).ok());
      EXPECT_TRUE(std::ranges::equal(got, std::span(data).first(bytes)));
    }
  }
  EXPECT_LT(std::chrono::steady_clock::now() - began, std::chrono::milliseconds(kAskTimeoutMs - 1000));
}

TEST(FileDataRead, SeeksAndQuorumReadsDoNotWaitForARemovedServer) {
  FakeCluster cluster({.servers = 4});
  auto data = Pattern(300'000, 15);
  Store(cluster, data);
  cluster.server(4).Hold();
  const auto began = std::chrono::steady_clock::now();
  EXPECT_EQ(FileOfRemovedServer(cluster, data.size())->Seek(0, /*data=*/false).value(), data.size());
  QuorumRead read;
  EXPECT_TRUE(FileOfRemovedServer(cluster, data.size())->ReadByQuorum(0, data, read).ok());
  EXPECT_LT(std::chrono::steady_clock::now() - began, std::chrono::milliseconds(kAskTimeoutMs - 1000));
}

TEST(FileDataRead, ASlowOnlyReplicaIsAskedOnceAndNeedsNoMaster) {
  FakeCluster cluster({.replicas = 1, .quorum = 1, .data = {.read_timeout_ms = 30'000, .hedge_after_ms = 20}});
  const auto data = Pattern(100'000, 15);
  Store(cluster, data);
  cluster.server(1).Slow(300);
  for (const Status& master : {Status::Ok(), Status(StatusCode::kTimeout, "the master is away")}) {
    cluster.master().RefuseLayout(master);
    auto file = cluster.NewFile();
    file->AttachRead(data.size(), cluster.master().Chunks());
    const int before = cluster.requests(MessageType::kRead);
    std::vector<std::byte> got(data.size());
    ASSERT_TRUE(file->Read(0, got).ok());
    EXPECT_EQ(cluster.requests(MessageType::kRead) - before, 1);
  }
}

TEST(FileDataRead, ReplicasWithDifferentBadBlocksAreReadTogether) {
  FakeCluster cluster;
  const auto data = Pattern(kMiB, 7);
  Store(cluster, data);
  const ChunkId chunk = cluster.master().Chunk(0).chunk;
  for (uint32_t server = 1; server <= 3; ++server) {  // each of three neighbouring blocks is good once
    cluster.server(server).Corrupt(chunk, 4096 * server);
    cluster.server(server).Corrupt(chunk, 4096 * (server % 3 + 1));
  }
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), {});
  for (const auto& [offset, length] : {std::pair<size_t, size_t>{0, kMiB}, {0, 100}, {8191, 2}, {5000, 70'000}}) {
    std::vector<std::byte> got(length);
    ASSERT_TRUE(file->Read(offset, got).ok()) << offset;
    EXPECT_TRUE(std::equal(got.begin(), got.end(), data.data() + offset)) << offset;
  }
}

TEST(FileDataRead, ACorruptReplicaIsSkippedAndReported) {
  FakeCluster cluster;
  const auto data = Pattern(kMiB, 7);
  Store(cluster, data);
  const ChunkId chunk = cluster.master().Chunk(0).chunk;
  cluster.server(AskedAt(cluster, 0)).Corrupt(chunk, 5000);
  cluster.server(AskedAt(cluster, 1)).Corrupt(chunk, 5001);
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), {});
  std::vector<std::byte> got(data.size());
  for (int i = 0; i < 20; ++i) {  // whichever is asked first
    ASSERT_TRUE(file->Read(0, got).ok());
    ASSERT_TRUE(got == data);
  }
  EXPECT_GE(cluster.counters().corrupt_replies, 1u);
  EXPECT_TRUE(FakeCluster::Eventually([&] {
    for (const MemberFailure& failure : cluster.master().Reports()) {
      if (failure.status.code() == StatusCode::kCorrupt) return true;
    }
    return false;
  }));
}

TEST(FileDataRead, WhenNoReplicaIsGoodTheErrorNamesThemAll) {
  FakeCluster cluster({.data = testing::ShortTimeouts()});
  const auto data = Pattern(8192, 8);
  Store(cluster, data);
  const ChunkId chunk = cluster.master().Chunk(0).chunk;
  for (int number = 1; number <= 3; ++number) cluster.server(number).Corrupt(chunk, 100);
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), {});
  std::vector<std::byte> got(data.size());
  const Result<size_t> read = file->Read(0, got);
  EXPECT_EQ(read.code(), StatusCode::kDamaged);
  // It is tried again ten times a second, not as fast as the answers come.
  EXPECT_LE(cluster.master().layouts(), 600 / 100 + 2);
  for (const char* name : {"cs1", "cs2", "cs3"}) EXPECT_THAT(read.status().message(), HasSubstr(name));
  // The other block is not affected.
  std::vector<std::byte> block(4096);
  EXPECT_TRUE(file->Read(4096, block).ok());
}

TEST(FileDataRead, TheLastCarrierServesAndWithoutAnyTheReadIsRefused) {
  ClusterOptions options;
  options.data = testing::ShortTimeouts();
  options.data.seal_grace_ms = testing::Patient().seal_grace_ms;  // all three are carriers
  FakeCluster cluster(options);
  const auto data = Pattern(100'000, 9);
  Store(cluster, data);
  cluster.Kill(1);
  cluster.Kill(3);
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), {});
  std::vector<std::byte> got(data.size());
  ASSERT_TRUE(file->Read(0, got).ok());
  EXPECT_TRUE(got == data);
  cluster.Kill(2);
  const Result<size_t> read = file->Read(0, got);
  EXPECT_EQ(read.code(), StatusCode::kNoQuorum);
  EXPECT_THAT(read.status().message(), HasSubstr("cs2"));
  cluster.Restart(3);
  EXPECT_TRUE(FakeCluster::Eventually([&] { return file->Read(0, got).ok(); }));
}

TEST(FileDataRead, AReaderWaitsForARestartWithinItsTime) {
  ClusterOptions options;
  options.data.read_timeout_ms = 60'000;
  FakeCluster cluster(options);
  const auto data = Pattern(100'000, 10);
  Store(cluster, data);
  for (int number = 1; number <= 3; ++number) cluster.Kill(number);
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), {});
  std::vector<std::byte> got(data.size());
  std::atomic<bool> finished{false};
  std::thread reader([&] {
    const Result<size_t> read = file->Read(0, got);
    EXPECT_TRUE(read.ok()) << read.status().ToString();
    finished = true;
  });
  EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.counters().read_failovers >= 3; }));
  EXPECT_FALSE(finished);
  cluster.Restart(2);
  reader.join();
  EXPECT_TRUE(got == data);
}

TEST(FileDataRead, ASlowCarrierIsHedged) {
  FakeCluster cluster;
  const auto data = Pattern(100'000, 11);
  Store(cluster, data);
  const int first = AskedAt(cluster, 0);
  for (int number : {first, AskedAt(cluster, 1)}) cluster.server(number).Hold();
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), {});
  std::vector<std::byte> got(data.size());
  for (uint64_t at = 0; at < 3; ++at) {
    const Result<size_t> read = file->Read(at, got);
    ASSERT_TRUE(read.ok()) << read.status().ToString();
    EXPECT_TRUE(std::equal(got.begin(), got.begin() + static_cast<ptrdiff_t>(*read),
                           data.begin() + static_cast<ptrdiff_t>(at)));
  }
  EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.server(first).held() > 0; }));
  EXPECT_GE(cluster.counters().hedged_reads, 1u);
}

// The inode numbers and chunk ids of small files rise in step.
TEST(FileDataRead, SmallFilesAreReadFromAllReplicasAlike) {
  FakeCluster cluster;
  const FileDataContext& context = cluster.context();
  for (const uint64_t distance : {0u, 1u, 2u, 1024u}) {
    std::map<ServerId, int> first;
    for (uint64_t chunk = 1; chunk <= 3000; ++chunk) {
      const ReplicaRanker ranker(InodeId(chunk + distance), context.options, *context.clock, *context.servers, *context.transport);
      ++first[ranker.Rank({ServerId{1}, ServerId{2}, ServerId{3}}, ChunkId(chunk)).front()];
    }
    for (const auto& [server, files] : first) EXPECT_NEAR(files, 1000, 100) << "server " << server.value() << ", distance " << distance;
  }
}

// Passes one request on every 100 ms.
class PacedTransport final : public Transport {
 public:
  explicit PacedTransport(Transport* real) : real_(real) {}
  void Call(const net::Peer& peer, MessageType type, net::SharedBytes meta, net::SharedBytes data, int64_t deadline_ns, Callback done) override {
    queue_.Run([=, this] {
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
      real_->Call(peer, type, meta, data, deadline_ns, done);
    });
  }
  Outcome CallBlocking(const net::Peer&, MessageType, std::span<const std::byte>, int64_t, const UseReply&) override { return Outcome::kNotTried; }
  Load Outstanding(ServerId server) const override { return real_->Outstanding(server); }
  net::BufferPool& pool() override { return real_->pool(); }

 private:
  Transport* const real_;
  Scheduler queue_{1};
};

TEST(FileDataRead, ASlowDiskMakesAReadOutlastItsTimeout) {
  FakeCluster cluster({.servers = 1, .replicas = 1, .quorum = 1, .data = {.write_timeout_ms = 30'000, .read_timeout_ms = 1000}});
  const auto data = Pattern(16 * kMiB, 11);
  Store(cluster, data);
  FileDataContext context = cluster.context();
  PacedTransport paced(context.transport);
  context.transport = &paced;
  auto file = MakeFileData(context, InodeId(7), ClusterOptions{}.chunk_bytes);
  file->AttachRead(data.size(), {});
  std::vector<std::byte> got(data.size());
  ASSERT_EQ(file->Read(0, got).status().ToString(), "ok");
  EXPECT_TRUE(got == data);
  EXPECT_EQ(cluster.server(1).read_bytes(), data.size());
}

TEST(FileDataRead, FrozenCarriersAreReplacedWithoutAnyHedgeBudget) {
  FakeCluster cluster({.data = {.write_timeout_ms = 30'000, .seal_grace_ms = 30'000}});
  const auto data = Pattern(300'000, 11);
  Store(cluster, data);
  ASSERT_TRUE(cluster.directory().hedges().TrySpend(HedgeBudget::kFirstBytes));
  cluster.directory().trust().Disappointed(ServerId{3}, SystemClock::Get()->NowNanos());
  for (int number : {1, 2}) cluster.server(number).Hold();
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), {});
  std::vector<std::byte> got(data.size());
  ASSERT_TRUE(file->Read(0, got).ok());
  EXPECT_EQ(cluster.counters().hedged_reads, 2u);
  EXPECT_EQ(cluster.counters().read_failovers, 0u);
}

TEST(FileDataRead, AReadWaitsForRoomInTheWindowUnlessARecallWaitsForIt) {
  FakeCluster cluster;
  const auto data = Pattern(300'000, 11);
  Store(cluster, data);
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), {});
  // Begun in the future, so it never looks stalled.
  auto others = cluster.directory().read_window().Begin(ServerId{1}, 100 * kMiB, INT64_MAX);
  std::vector<std::byte> got(data.size());
  auto read = std::async(std::launch::async, [&] { return file->Read(0, got).ok(); });
  EXPECT_EQ(read.wait_for(std::chrono::milliseconds(200)), std::future_status::timeout);
  file->ExpediteReads(true);
  EXPECT_EQ(read.wait_for(std::chrono::seconds(30)), std::future_status::ready);
  others.reset();
  EXPECT_TRUE(read.get() && got == data);
}

TEST(HedgeBudget, AllowsAFiftiethOfTheBytesRead) {
  HedgeBudget budget;
  int hedges = 0;
  for (int i = 0; i < 1010; ++i) {
    hedges += budget.TrySpend(kMiB) ? 1 : 0;
    budget.OnRead(kMiB);
  }
  EXPECT_EQ(hedges, 1 + 20);
}

TEST(ReadAhead, WhatFoundNoRoomIsOfferedAgain) {
  ReadAhead ahead(8 * kMiB);
  ahead.OnRead(0, 4096, 100 * kMiB);
  ahead.Postpone(ahead.OnRead(4096, 4096, 100 * kMiB));
  EXPECT_EQ(ahead.OnRead(8192, 4096, 100 * kMiB).from, 3 * 4096u);
}

TEST(ReadDeadline, AHardMountWaitsForAbsentReplicasButNotForDamagedOnes) {
  ReadDeadline deadline(kNoTimeLimitMs, 0);
  int64_t now = 0;
  for (int i = 0; i < 1000; ++i) now = deadline.NextAttempt(StatusCode::kUnavailable, now).value();
  EXPECT_GT(now, 900 * kNanosPerSecond) << "about one retry per second";
  EXPECT_TRUE(deadline.NextAttempt(StatusCode::kCorrupt, now));
  EXPECT_FALSE(deadline.NextAttempt(StatusCode::kCorrupt, now + ReadDeadline::kRefusalNanos));
}

TEST(ReadDeadline, AMovedChunkIsLookedUpWithoutAPause) {
  ReadDeadline deadline(kNoTimeLimitMs, 0);
  EXPECT_EQ(deadline.NextAttempt(StatusCode::kStaleReplica, 1), 1);
  EXPECT_GT(deadline.NextAttempt(StatusCode::kStaleReplica, 2), kNanosPerMilli);
  EXPECT_EQ(ReadDeadline(kNoTimeLimitMs, 0).NextAttempt(StatusCode::kUnavailable, 1), 1);
}

TEST(ReadDeadline, TimeInLineCountsFromTheLastDelivery) {
  ReadDeadline deadline(2000, 0);
  int64_t now = 0;
  while (!deadline.ExpiredInLine(now, std::min(now, 30 * kNanosPerSecond))) now += 50 * kNanosPerMilli;
  EXPECT_EQ(now, 32 * kNanosPerSecond);
  EXPECT_FALSE(deadline.Expired(now)) << "its own replicas are still asked";
}

TEST(ReadDeadline, OnlyWatchedTimeWithoutProgressCounts) {
  ReadDeadline deadline(2000, 0);
  int64_t now = 60 * kNanosPerSecond;  // the process was stopped
  const auto expiry = [&] {
    while (!deadline.Expired(now)) now += 50 * kNanosPerMilli;
    return now / kNanosPerSecond;
  };
  EXPECT_EQ(expiry(), 62);
  deadline.OnProgress(now - kNanosPerMilli, now);  // only the request was acknowledged
  EXPECT_EQ(expiry(), 62);
  deadline.OnProgress(0, now);
  EXPECT_EQ(expiry(), 64);
}

// One that is slow costs one hedge, not one for each file.
TEST(FileDataRead, AServerThatWasOvertakenIsAskedLastByAllFiles) {
  FakeCluster cluster({.data = LateHedges()});
  const auto data = Pattern(2 * kMiB, 12);
  Store(cluster, data);
  std::vector<std::byte> large(300'000), small(4096);
  const auto read = [&](std::vector<std::byte>& out) {
    auto file = cluster.NewFile();
    file->AttachRead(data.size(), cluster.master().Chunks());
    const Result<size_t> got = file->Read(4096, out);
    ASSERT_TRUE(got.ok()) << got.status().ToString();
    EXPECT_TRUE(std::equal(out.begin(), out.end(), data.begin() + 4096));
  };
  read(large);
  int carrier = 1;
  while (cluster.server(carrier).requests()[MessageType::kRead] == 0) ++carrier;
  const auto asked = [&] { return cluster.server(carrier).requests()[MessageType::kRead]; };
  cluster.server(carrier).Hold();
  read(large);
  EXPECT_EQ(asked(), 2);
  EXPECT_EQ(cluster.counters().hedged_reads, 1u);
  for (int i = 0; i < 5; ++i) {
    read(large);
    read(small);
  }
  EXPECT_EQ(asked(), 2);
  cluster.server(carrier).Release();
}

TEST(FileDataRead, MovedReplicasAreFoundThroughANewLayout) {
  FakeCluster cluster({.servers = 4});
  const auto data = Pattern(100'000, 12);
  Store(cluster, data);
  auto file = cluster.NewFile();
  file->AttachRead(data.size(), cluster.master().Chunks());
  // Repair changes the configuration: every replica gets a new stamp.
  cluster.Kill(1);
  const ChunkPlace before = cluster.master().Chunk(0);
  Result<ChunkPlace> after =
      cluster.master().ChunkTrouble(InodeId(7), before.chunk, before.config.epoch, {}, true);
  ASSERT_TRUE(after.ok());
  PendingCommit commit;
  commit.seals.push_back({.chunk = before.chunk,
                          .stamp = {after->config.epoch, after->config.base.seq},
                          .length = before.length,
                          .carriers = after->config.members});
  cluster.master().Apply(commit);
  std::vector<std::byte> got(data.size());
  const Result<size_t> read = file->Read(0, got);
  ASSERT_TRUE(read.ok()) << read.status().ToString();
  EXPECT_TRUE(got == data);
}

TEST(FileDataRead, TheWriterReadsItsOwnBytesWhereverTheyAre) {
  FakeCluster cluster;
  auto model = Pattern(2 * kMiB, 13);
  Store(cluster, model);
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file, model.size());
  const auto expect_all = [&] {
    std::vector<std::byte> got(model.size());
    const Result<size_t> read = file->Read(0, got);
    ASSERT_TRUE(read.ok()) << read.status().ToString();
    EXPECT_TRUE(got == model);
  };
  const auto write = [&](uint64_t offset, size_t length, uint32_t seed) {
    const auto data = Pattern(length, seed);
    ASSERT_TRUE(file->Write(offset, data, kNow).ok());
    std::copy(data.begin(), data.end(), model.begin() + static_cast<ptrdiff_t>(offset));
  };
  expect_all();             // sealed, nothing written
  write(10'000, 5000, 14);  // buffered over sealed
  expect_all();
  ASSERT_EQ(file->Flush().ToString(), "ok");
  expect_all();  // open, on the replicas
  write(12'000, 70'000, 15);
  ASSERT_TRUE(file->Zero(100, 15'000, kNow).ok());
  std::fill(model.begin() + 100, model.begin() + 15'100, std::byte{0});
  expect_all();  // in flight over open
  ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
  file->AttachRead(model.size(), {});
  expect_all();
}

// Read-ahead and the write pipeline have a lock each: a range fetched before a write must never be served after it.
TEST(FileDataRead, StreamsNeverSeeBytesOlderThanAConcurrentWriteThatReturned) {
  constexpr size_t kPiece = 128 << 10;
  constexpr size_t kPieces = 48;
  FakeCluster cluster({.data = testing::Patient()});
  Store(cluster, std::vector<std::byte>(kPieces * kPiece));
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file, kPieces * kPiece);
  std::vector<std::atomic<int>> written(kPieces);
  std::atomic<bool> done{false};
  const auto stream = [&] {
    std::vector<std::byte> got(kPiece);
    for (size_t i = 0; !done || i < kPieces; ++i) {
      const int at_least = written[i % kPieces];
      ASSERT_TRUE(file->Read(i % kPieces * kPiece, got).ok());
      ASSERT_GE(static_cast<int>(*std::min_element(got.begin(), got.end())), at_least) << "piece " << i % kPieces;
    }
  };
  std::thread first(stream), second(stream);
  for (int version = 1; version <= 250; ++version) {
    const size_t piece = static_cast<size_t>(version) * 7 % kPieces;
    EXPECT_TRUE(file->Write(piece * kPiece, std::vector(kPiece, static_cast<std::byte>(version)), kNow).ok());
    written[piece] = version;
    EXPECT_TRUE(file->Flush().ok());
  }
  done = true;
  first.join();
  second.join();
  EXPECT_GT(cluster.counters().read_ahead_bytes, 0u);
}

TEST(FileDataRead, AReadBehindTheFirstMutationOfAnOldChunkWaitsForIt) {
  FakeCluster cluster;
  auto model = Pattern(kMiB, 16);
  Store(cluster, model);
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file, model.size());
  for (int number = 1; number <= 3; ++number) cluster.server(number).Hold();
  const auto data = Pattern(4096, 17);
  ASSERT_TRUE(file->Write(0, data, kNow).ok());
  std::copy(data.begin(), data.end(), model.begin());
  EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.server(2).held() > 0; }));
  std::atomic<bool> finished{false};
  std::vector<std::byte> got(model.size());
  std::thread reader([&] {
    const Result<size_t> read = file->Read(0, got);
    EXPECT_TRUE(read.ok()) << read.status().ToString();
    finished = true;
  });
  // What is buffered needs nobody.
  std::vector<std::byte> own(4096);
  ASSERT_TRUE(file->Read(0, own).ok());
  EXPECT_EQ(own, data);
  EXPECT_FALSE(finished);
  for (int number = 1; number <= 3; ++number) cluster.server(number).Release();
  reader.join();
  EXPECT_TRUE(got == model);
}

}  // namespace
}  // namespace cairn::client
