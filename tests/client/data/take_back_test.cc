// Members that were left out, answer again, and are taken back while their chunk is written.
#include <gtest/gtest.h>

#include "client/write/take_back_pace.h"
#include "tests/client/data/fake_cluster.h"

namespace cairn::client {
namespace {

using testing::FakeCluster;
using testing::Pattern;
using wire::MessageType;

constexpr TimeSpec kNow{.seconds = 1000};

class TakeBackTest : public ::testing::Test {
 protected:
  void SetUp() override {
    file_ = cluster_.NewFile();
    cluster_.OpenForWriting(*file_);
    WriteOne();
  }
  void TearDown() override { cluster_.master().HoldTakingBack(false); }

  void WriteOne() {
    const auto data = Pattern(4096, static_cast<uint32_t>(written_));
    ASSERT_TRUE(file_->Write(written_, data, kNow).ok());
    written_ += data.size();
  }
  // Writes on until `condition` holds.
  template <typename Condition>
  bool WriteUntil(Condition condition) {
    return FakeCluster::Eventually([&] {
      if (condition()) return true;
      WriteOne();
      EXPECT_EQ(file_->Flush().ToString(), "ok");
      return false;
    });
  }
  void LeaveOut(int number) {
    cluster_.Kill(number);
    ASSERT_TRUE(WriteUntil([&] { return cluster_.counters().dropped_members > 0; }));
  }
  // Everything that was written, through a new lease.
  void ExpectAllReadBack() {
    const Status released = cluster_.Release(*file_);
    ASSERT_EQ(released.ToString(), "ok");
    file_->AttachRead(written_, {});
    std::vector<std::byte> data(written_);
    const Result<size_t> got = file_->Read(0, data);
    ASSERT_TRUE(got.ok()) << got.status().ToString();
    ASSERT_EQ(*got, written_);
    for (uint64_t at = 0; at < written_; at += 4096) {
      const auto expected = Pattern(4096, static_cast<uint32_t>(at));
      ASSERT_TRUE(std::equal(expected.begin(), expected.end(), data.begin() + static_cast<ptrdiff_t>(at))) << at;
    }
    EXPECT_EQ(file_->LastWriteError().number, 0u);
  }

  FakeCluster cluster_{{.chunk_bytes = 64 << 20, .data = testing::Patient()}};
  std::unique_ptr<FileData> file_;
  uint64_t written_ = 0;
};

TEST_F(TakeBackTest, AServerThatAnswersAgainIsTakenBackWhileTheChunkIsWritten) {
  LeaveOut(3);
  EXPECT_TRUE(cluster_.master().TakenBack().empty()) << "it does not answer";
  const Epoch before = cluster_.master().Chunk(0).config.epoch;
  cluster_.Restart(3);
  ASSERT_TRUE(WriteUntil([&] { return cluster_.counters().reconfigurations > 0; }));
  EXPECT_EQ(cluster_.master().TakenBack(), std::vector<ServerId>{ServerId(3)});
  // The next failure costs nothing, and what only the two have had since is on a quorum.
  cluster_.Kill(1);
  for (int i = 0; i < 10; ++i) WriteOne();
  ASSERT_EQ(file_->Flush().ToString(), "ok");
  const ChunkPlace place = cluster_.master().Chunk(0);
  EXPECT_GT(place.config.epoch, before);
  EXPECT_EQ(cluster_.server(3).Find(place.chunk)->state.accepted, cluster_.server(2).Find(place.chunk)->state.accepted);
  ExpectAllReadBack();
}

TEST_F(TakeBackTest, NothingIsSealedWhileTheMasterMayBeChangingTheEpoch) {
  LeaveOut(3);
  cluster_.master().HoldTakingBack(true);
  cluster_.Restart(3);
  ASSERT_TRUE(WriteUntil([&] { return !cluster_.master().TakenBack().empty(); }));
  // Idle, and clean: it would be sealed now, at the members of an epoch that the master is about to end.
  for (int i = 0; i < 20; ++i) {
    EXPECT_FALSE(file_->SealIdle(0).closed);
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  EXPECT_EQ(cluster_.requests(MessageType::kSeal), 0);
  cluster_.master().HoldTakingBack(false);
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file_->SealIdle(0).closed; }));
  const PendingCommit commit = file_->TakeCommit();
  ASSERT_EQ(commit.seals.size(), 1u);
  EXPECT_EQ(commit.seals[0].stamp.epoch, cluster_.master().Chunk(0).config.epoch) << "any other is refused, and ends the lease";
  cluster_.master().Apply(commit);
  ExpectAllReadBack();
}

TEST_F(TakeBackTest, ALeaseIsGivenBackInTheEpochInWhichTheMasterHasTheChunk) {
  LeaveOut(3);
  cluster_.master().HoldTakingBack(true);
  cluster_.Restart(3);
  ASSERT_TRUE(WriteUntil([&] { return !cluster_.master().TakenBack().empty(); }));
  WriteOne();
  std::thread master([&] {
    // Time enough to seal everything in the epoch that ends now.
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
    cluster_.master().HoldTakingBack(false);
  });
  const Result<PendingCommit> commit = file_->FlushAndSeal(nullptr);
  master.join();
  ASSERT_TRUE(commit.ok()) << commit.status().ToString();
  ASSERT_EQ(commit->seals.size(), 1u);
  EXPECT_EQ(commit->seals[0].stamp.epoch, cluster_.master().Chunk(0).config.epoch);
  EXPECT_EQ(commit->seals[0].carriers.size(), 3u);
}

TEST_F(TakeBackTest, WithoutAnAnswerTheMasterIsAskedAgainBeforeAnythingIsSealed) {
  LeaveOut(3);
  cluster_.master().RefuseTakingBack({Status(StatusCode::kTimeout, "the master did not answer in time"),
                                      Status(StatusCode::kUnavailable, "the master cannot be reached")});
  cluster_.Restart(3);
  ASSERT_TRUE(WriteUntil([&] { return !cluster_.master().TakenBack().empty(); }));
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file_->SealIdle(0).closed; }));
  EXPECT_EQ(cluster_.master().TakenBack().size(), 3u);
  const PendingCommit commit = file_->TakeCommit();
  ASSERT_EQ(commit.seals.size(), 1u);
  EXPECT_EQ(commit.seals[0].stamp.epoch, cluster_.master().Chunk(0).config.epoch);
}

TEST_F(TakeBackTest, ARefusalEndsNoLease) {
  LeaveOut(3);
  cluster_.master().RefuseTakingBack({Status(StatusCode::kBusy, "others are being taken back"),
                                      Status(StatusCode::kLeaseLost, "an answer that came late")});
  cluster_.Restart(3);
  ASSERT_TRUE(WriteUntil([&] { return cluster_.counters().reconfigurations > 0; }));
  EXPECT_EQ(cluster_.master().TakenBack().size(), 3u);
  ExpectAllReadBack();
}

TEST_F(TakeBackTest, ANoticeOfAnEarlierConfigurationChangesNothing) {
  ASSERT_TRUE(file_->Flush().ok());
  const ChunkPlace early = cluster_.master().Chunk(0);
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file_->SealIdle(0).closed; }));
  WriteOne();
  ASSERT_TRUE(file_->Flush().ok());
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file_->SealIdle(0).closed; }));
  file_->OnReconfigured(early);
  WriteOne();
  EXPECT_EQ(file_->Flush().ToString(), "ok");
  ExpectAllReadBack();
}

TEST_F(TakeBackTest, ANoticeThatCrossesTheSealKeepsTheChunksLength) {
  ASSERT_TRUE(file_->Flush().ok());
  ChunkPlace reconfigured = cluster_.master().Chunk(0);
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file_->SealIdle(0).closed; }));
  reconfigured.config.base = file_->TakeCommit().seals.at(0).stamp;
  reconfigured.config.epoch = Epoch(reconfigured.config.epoch.value() + 100);
  reconfigured.length = 0;
  file_->OnReconfigured(reconfigured);
  std::vector<std::byte> data(written_);
  ASSERT_TRUE(file_->Read(0, data).ok());
  EXPECT_TRUE(std::ranges::equal(data, Pattern(4096, 0)));
}

TEST(TakeBackPaceTest, WhoHasToBeTakenBackSoonAgainWaitsTwiceAsLongEachTime) {
  TakeBackPace pace;
  int64_t now = 7;
  int64_t pause = TakeBackPace::kFirstNanos;
  EXPECT_TRUE(pace.Due(now));
  for (int i = 0; i < 10; ++i) {
    pace.Attempted(now);
    EXPECT_FALSE(pace.Due(now + pause - 1));
    EXPECT_TRUE(pace.Due(now + pause));
    now += pause + TakeBackPace::kFirstNanos;  // left out again, and some time to find out that it answers
    pause = std::min(2 * pause, TakeBackPace::kLongestNanos);
  }
  EXPECT_EQ(pause, TakeBackPace::kLongestNanos);
  now += TakeBackPace::kForgivenAfter * pause;
  pace.Attempted(now);
  EXPECT_TRUE(pace.Due(now + TakeBackPace::kFirstNanos)) << "it was good for long";
}

TEST(TakeBackSlowTest, AServerThatWasTooSlowIsAskedBackAfterItsPauseAndNotBefore) {
  ManualClock clock(SystemClock::Get()->NowNanos());
  testing::ClusterOptions options;
  options.clock = &clock;
  options.chunk_bytes = 4 << 20;
  options.data = {.window_bytes = 128 << 10, .laggard_timeout_ms = 600'000, .laggard_bytes = 256 << 10};
  FakeCluster cluster(options);
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  uint64_t writes = 0;
  const auto write_one = [&] {
    ASSERT_TRUE(file->Write(writes++ % 64 * 4096, Pattern(4096, 1), kNow).ok());
    ASSERT_EQ(file->Flush().ToString(), "ok");
  };
  write_one();
  cluster.server(3).Slow(20);
  ASSERT_TRUE(FakeCluster::Eventually([&] {
    write_one();
    return cluster.counters().dropped_members > 0;
  }));
  cluster.server(3).Slow(0);
  for (int i = 0; i < 50; ++i) {  // ticks come by the system's clock
    clock.Advance(10 * kNanosPerMilli);
    write_one();
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  EXPECT_TRUE(cluster.master().TakenBack().empty()) << "not in the first half second";
  ASSERT_TRUE(FakeCluster::Eventually([&] {
    clock.Advance(100 * kNanosPerMilli);
    write_one();
    return !cluster.master().TakenBack().empty();
  }));
  EXPECT_EQ(cluster.master().TakenBack().front(), ServerId(3));
  EXPECT_EQ(cluster.Release(*file).ToString(), "ok");
}

}  // namespace
}  // namespace cairn::client
