// Writes behind a full link, on slow disks, during outages, and scattered over many chunks.
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>

#include "client/client.h"
#include "client/write/shared_window.h"
#include "common/mutex.h"
#include "tests/client/data/fake_cluster.h"

namespace cairn::client {
namespace {

using testing::FakeCluster;
using testing::Pattern;
using wire::MessageType;

constexpr uint64_t kMiB = 1 << 20;
constexpr uint64_t kSmallChunk = 16 << 10;

// Keeps chosen requests in the client's queue.
class QueueingTransport final : public Transport {
 public:
  using Filter = std::function<bool(ServerId, MessageType, size_t data_bytes)>;

  QueueingTransport(Transport* real, const Clock* clock) : real_(real), clock_(clock) {}

  void Queue(Filter filter) {
    const MutexLock lock(mu_);
    filter_ = std::move(filter);
  }
  void Queue(MessageType queued) {
    Queue([queued](ServerId, MessageType type, size_t) { return type == queued; });
  }
  void QueueAll() {
    Queue([](ServerId, MessageType, size_t) { return true; });
  }
  void Drain() {
    const MutexLock lock(mu_);
    filter_ = nullptr;
    for (const auto& send : std::exchange(queue_, {})) send();
  }

  void Call(const net::Peer& peer, MessageType type, net::SharedBytes meta, net::SharedBytes data, int64_t,
            Callback done) override {
    const auto send = [=, this] {
      real_->Call(peer, type, meta, data, SystemClock::Get()->NowNanos() + 60 * kNanosPerSecond, done);
    };
    const MutexLock lock(mu_);
    if (!filter_ || !filter_(peer.server, type, data.size())) return send();
    queued_bytes += data.size();
    queue_.emplace_back(send);
  }
  int64_t ProgressNanos(ServerId, int64_t) const override { return moving ? clock_->NowNanos() : 0; }
  Outcome CallBlocking(const net::Peer&, MessageType, std::span<const std::byte>, int64_t,
                       const UseReply&) override {
    return Outcome::kNotTried;
  }
  Load Outstanding(ServerId) const override { return {}; }
  net::BufferPool& pool() override { return real_->pool(); }

  std::atomic<bool> moving{false};  // the link is full, not dead
  std::atomic<uint64_t> queued_bytes{0};

 private:
  Transport* const real_;
  const Clock* const clock_;
  Mutex mu_;
  Filter filter_ CAIRN_GUARDED_BY(mu_);
  std::vector<std::function<void()>> queue_ CAIRN_GUARDED_BY(mu_);
};

class AbsentMaster final : public MasterPort {
 public:
  using Places = Result<std::vector<ChunkPlace>>;

  explicit AbsentMaster(MasterPort* real) : real_(real) {}
  Places Announce(InodeId inode, Epoch lease, uint64_t first, uint32_t count,
                  const std::vector<SealedChunk>& seals) override {
    if (away) return Status(StatusCode::kUnavailable, "no master");
    return real_->Announce(inode, lease, first, count, seals);
  }
  Places Layout(InodeId inode, uint64_t first, uint32_t count) override {
    return real_->Layout(inode, first, count);
  }
  Places ExistingChunks(InodeId inode, uint64_t first, uint32_t count) override {
    return real_->ExistingChunks(inode, first, count);
  }
  Result<ChunkPlace> ChunkTrouble(InodeId inode, ChunkId chunk, Epoch epoch,
                                  const std::vector<MemberFailure>& members, bool need_replacement) override {
    return real_->ChunkTrouble(inode, chunk, epoch, members, need_replacement);
  }
  bool Away() const override { return away; }

  std::atomic<bool> away{false};

 private:
  MasterPort* const real_;
};

// Timers fire only when the test lets time pass.
class SteppedExecutor final : public Executor {
 public:
  explicit SteppedExecutor(Executor* real) : real_(real) {}
  void Run(Work work) override { real_->Run(std::move(work)); }
  void RunAfter(int64_t, Work work) override {
    const MutexLock lock(mu_);
    timers_.push_back(std::move(work));
  }
  void Fire() {
    std::vector<Work> due;
    {
      const MutexLock lock(mu_);
      due.swap(timers_);
    }
    for (const Work& work : due) work();
  }

 private:
  Executor* const real_;
  Mutex mu_;
  std::vector<Work> timers_ CAIRN_GUARDED_BY(mu_);
};

class WriteProgressTest : public ::testing::Test {
 protected:
  void Open(uint64_t chunk_bytes = 4 * kMiB, int64_t write_timeout_ms = 10'000) {
    FileDataContext context = cluster_.context();
    context.clock = &clock_;
    context.transport = &link_;
    context.master = &master_;
    context.executor = &timers_;
    context.seals = &seals_;
    context.window = &window_;
    context.options = {.write_timeout_ms = write_timeout_ms};
    file_ = MakeFileData(context, InodeId(7), chunk_bytes);
    cluster_.OpenForWriting(*file_);
  }
  void TearDown() override {
    file_.reset();
    EXPECT_EQ(window_.retained_bytes(), 0u);
    EXPECT_EQ(window_.ShareOf({}, false, INT64_MAX).window_bytes, kMiB) << "a sender is still counted";
  }
  void Write(uint64_t offset, size_t bytes) {
    ASSERT_EQ(file_->Write(offset, Pattern(bytes, 1), {}).ToString(), "ok");
  }
  void WriteAndFlush() {
    Write(0, 4096);
    ASSERT_EQ(file_->Flush().ToString(), "ok");
  }
  void Pass(int seconds) {
    for (int i = 0; i < 2 * seconds; ++i) {
      clock_.Advance(kNanosPerSecond / 2);
      timers_.Fire();
    }
  }
  // Runs `call`. Each time that it has slept, `step` runs with the number of that sleep; true interrupts the
  // call.
  static Status Stepping(const std::function<Status()>& call, const std::function<bool(int)>& step) {
    int sleeps = 0;
    bool stepping = false;  // a step may sleep too
    const InterruptScope scope([&] {
      if (std::exchange(stepping, true)) return false;
      const bool interrupt = step(++sleeps);
      stepping = false;
      return interrupt;
    });
    return call();
  }
  // kInterrupted: a flush would go on waiting.
  StatusCode TryFlush() {
    return Stepping([&] { return file_->Flush(); }, [](int) { return true; }).code();
  }
  // Drains the link after 30 s.
  Status Outlast(const std::function<Status()>& call) {
    return Stepping(call, [&](int sleep) {
      if (sleep <= 6) Pass(5);
      if (sleep == 7) link_.Drain();
      return false;
    });
  }
  uint64_t VisitsOf(const std::function<void()>& work) {
    const uint64_t before = cluster_.counters().chunk_visits;
    work();
    return cluster_.counters().chunk_visits - before;
  }

  ManualClock clock_{kNanosPerSecond};
  FakeCluster cluster_;
  QueueingTransport link_{cluster_.context().transport, &clock_};
  AbsentMaster master_{&cluster_.master()};
  SteppedExecutor timers_{cluster_.context().executor};
  SealGatherer seals_{&link_, &cluster_.counters().requests};
  SharedWindow window_{64 * kMiB};
  std::unique_ptr<FileData> file_;
};

TEST_F(WriteProgressTest, AFullLinkFailsNoFlushSyncOrSealAndDropsNoMember) {
  Open();
  WriteAndFlush();
  link_.moving = true;
  link_.QueueAll();
  Write(0, 4096);
  EXPECT_EQ(Outlast([&] { return file_->Flush(); }).ToString(), "ok");
  link_.QueueAll();
  EXPECT_EQ(Outlast([&] { return file_->FlushDurable(); }).ToString(), "ok");
  link_.QueueAll();
  EXPECT_EQ(Outlast([&] { return cluster_.Release(*file_); }).ToString(), "ok");
  EXPECT_EQ(cluster_.counters().dropped_members, 0u);
  EXPECT_EQ(cluster_.master().Chunk(0).carriers.size(), 3u);
}

TEST_F(WriteProgressTest, ADeadLinkFailsOnlyThoseWhoWait) {
  Open();
  WriteAndFlush();
  link_.QueueAll();
  Write(0, 4096);
  Pass(30);
  EXPECT_EQ(file_->LastWriteError().number, 0u) << "the data is still there";
  EXPECT_EQ(Outlast([&] { return file_->Flush(); }).code(), StatusCode::kNoQuorum);
  EXPECT_EQ(file_->LastWriteError().number, 1u);
}

TEST_F(WriteProgressTest, AMemberThatCatchesUpBecomesACarrier) {
  Open();
  link_.moving = true;
  link_.Queue([](ServerId server, MessageType, size_t) { return server == ServerId(3); });
  WriteAndFlush();
  EXPECT_FALSE(file_->SealIdle(0).closed);
  ASSERT_TRUE(file_->FlushDurable().ok());  // answered after the seals
  Pass(3);
  EXPECT_FALSE(file_->SealIdle(0).closed);
  link_.Drain();
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file_->SealIdle(0).closed; }));
  EXPECT_EQ(file_->TakeCommit().seals.at(0).carriers.size(), 3u);
}

TEST_F(WriteProgressTest, BehindADeepQueueTheLastMemberGetsMoreTimeForItsSeal) {
  Open();
  cluster_.server(3).Hold();
  WriteAndFlush();
  link_.QueueAll();
  EXPECT_FALSE(file_->SealIdle(0).closed);
  Pass(2);
  link_.Drain();
  ASSERT_TRUE(file_->FlushDurable().ok());  // answered after the seals
  Pass(1);
  EXPECT_FALSE(file_->SealIdle(0).closed);
  Pass(7);
  EXPECT_TRUE(file_->SealIdle(0).closed);
}

TEST_F(WriteProgressTest, ASlowSyncIsAwaitedWhileItsServersAnswer) {
  Open();
  WriteAndFlush();
  link_.Queue(MessageType::kFlush);
  const Status synced = Stepping([&] { return file_->FlushDurable(); },
                                 [&](int sleep) {
                                   WriteAndFlush();  // answered after the probes
                                   if (sleep <= 10) Pass(3);
                                   if (sleep == 11) link_.Drain();
                                   return false;
                                 });
  EXPECT_EQ(synced.ToString(), "ok");
  EXPECT_EQ(cluster_.master().replacements(), 0);
}

// A new configuration begins with what its members have on disk.
TEST_F(WriteProgressTest, ASyncWhoseServersAreSilentEndsAsTheMastersReconfigurationDoes) {
  Open();
  WriteAndFlush();
  link_.QueueAll();
  EXPECT_EQ(Outlast([&] { return file_->FlushDurable(); }).ToString(), "ok");
  EXPECT_GT(cluster_.master().replacements(), 0);
  link_.Drain();
  WriteAndFlush();
  link_.QueueAll();
  for (const int server : {1, 2}) cluster_.Kill(server);
  EXPECT_EQ(Outlast([&] { return file_->FlushDurable(); }).code(), StatusCode::kNoQuorum);
}

TEST_F(WriteProgressTest, AFlushThatOvertookItsMutationsDoesNotWaitForAFrozenMember) {
  Open();
  WriteAndFlush();
  cluster_.server(3).Hold();
  link_.Queue(MessageType::kMutate);
  Write(0, 4096);
  const Status synced = Stepping([&] { return file_->FlushDurable(); },
                                 [&](int sleep) {
                                   link_.Drain();
                                   return sleep > 200;
                                 });
  EXPECT_EQ(synced.ToString(), "ok");
}

TEST_F(WriteProgressTest, TheWaitForTheBudgetLastsWhileOtherFilesMove) {
  Open();
  ASSERT_TRUE(cluster_.dirty().TryAcquire(64 * kMiB));
  const auto write = [&] { return file_->Write(0, Pattern(10, 1), {}); };
  EXPECT_EQ(Stepping(write,
                     [&](int sleep) {
                       Pass(5);
                       window_.OnConfirmed(1, clock_.NowNanos());
                       return sleep == 8;
                     })
                .code(),
            StatusCode::kInterrupted);
  EXPECT_EQ(Stepping(write,
                     [&](int) {
                       Pass(5);
                       return false;
                     })
                .code(),
            StatusCode::kTimeout);
}

TEST_F(WriteProgressTest, APauseOfTheProcessIsNoTimeout) {
  Open();
  WriteAndFlush();
  link_.QueueAll();
  Write(0, 4096);
  Pass(1);
  clock_.Advance(60 * kNanosPerSecond);
  EXPECT_EQ(TryFlush(), StatusCode::kInterrupted);
  Pass(1);
  EXPECT_EQ(cluster_.counters().dropped_members, 0u);
  link_.Drain();
  EXPECT_EQ(file_->Flush().ToString(), "ok");
}

TEST_F(WriteProgressTest, AnAbsentMasterGetsItsOwnTimeoutAndTheWritesAreKept) {
  Open();
  WriteAndFlush();
  master_.away = true;
  link_.QueueAll();
  Write(0, 4096);
  Pass(25);
  EXPECT_EQ(TryFlush(), StatusCode::kInterrupted);
  Pass(7);
  EXPECT_EQ(TryFlush(), StatusCode::kNoQuorum);
  Pass(100);
  master_.away = false;
  EXPECT_EQ(TryFlush(), StatusCode::kInterrupted) << "the timeout starts again";
  link_.Drain();
  EXPECT_EQ(file_->Flush().ToString(), "ok");
}

TEST_F(WriteProgressTest, WithoutATimeLimitMembersAreStillReplaced) {
  Open(4 * kMiB, kNoTimeLimitMs);
  WriteAndFlush();
  link_.QueueAll();
  Write(0, 4096);
  // The third member's answer to the first write may come at any time, and starts its timeout again.
  EXPECT_TRUE(FakeCluster::Eventually([&] {
    Pass(5);
    return cluster_.counters().dropped_members >= 3;
  }));
  Pass(200);
  EXPECT_EQ(TryFlush(), StatusCode::kInterrupted);
  link_.Drain();
  EXPECT_TRUE(FakeCluster::Eventually([&] {
    Pass(1);
    return file_->Clean();
  }));
  EXPECT_EQ(file_->LastWriteError().number, 0u);
}

TEST_F(WriteProgressTest, AFileKeepsToItsShareUntilItIsRecalled) {
  Open(16 * kMiB);
  WriteAndFlush();
  window_.AddSenders(31);
  link_.QueueAll();
  const auto data = Pattern(8 * kMiB, 2);
  EXPECT_EQ(Stepping([&] { return file_->Write(0, data, {}); }, [](int) { return true; }).code(),
            StatusCode::kInterrupted);
  EXPECT_EQ(file_->DirtyBytes(), kMiB);
  EXPECT_EQ(link_.queued_bytes, 3 * (64u << 10));
  file_->Expedite();
  EXPECT_EQ(link_.queued_bytes, 3 * kMiB);
  link_.Drain();
  window_.AddSenders(-31);
  ASSERT_EQ(cluster_.Release(*file_).ToString(), "ok");
  EXPECT_TRUE(std::ranges::equal(cluster_.server(1).Find(cluster_.master().Chunk(0).chunk)->bytes,
                                 std::span(data).first(kMiB)));
}

TEST_F(WriteProgressTest, ADirectWriteWaitsOnlyForItsOwnChunk) {
  Open();
  WriteAndFlush();
  link_.Queue([](ServerId, MessageType, size_t bytes) { return bytes > 4096; });
  Write(0, 2 * kMiB);
  const auto bulk = std::make_shared<std::atomic<bool>>(false);
  file_->FlushRangeThen(0, 2 * kMiB, [bulk](bool confirmed) { *bulk = confirmed; });
  Write(8 * kMiB, 4096);
  const auto small = std::make_shared<std::atomic<bool>>(false);
  file_->FlushRangeThen(8 * kMiB, 4096, [small](bool confirmed) { *small = confirmed; });
  ASSERT_TRUE(FakeCluster::Eventually([&] { return small->load(); }));
  EXPECT_EQ(file_->FlushRange(8 * kMiB, 4096).ToString(), "ok");
  EXPECT_FALSE(*bulk);
  EXPECT_EQ(file_->TakeCommit().size, 4096u) << "bytes before it may still be lost";
  link_.Drain();
  EXPECT_TRUE(FakeCluster::Eventually([&] { return bulk->load(); }));
}

TEST_F(WriteProgressTest, ALargeHoleOpensChunksNoFasterThanTheServersAnswer) {
  constexpr uint64_t kChunks = 3000;
  Open(kSmallChunk);
  for (uint64_t i = 0; i < kChunks; ++i) Write(i * kSmallChunk, 100);
  cluster_.master().Apply(*file_->FlushAndSeal({}));
  file_->Detach();
  cluster_.OpenForWriting(*file_, kChunks * kSmallChunk);
  link_.QueueAll();
  const auto sent = [this, before = cluster_.counters().mutations.load()] {
    return cluster_.counters().mutations - before;
  };
  ASSERT_EQ(file_->Zero(0, kChunks * kSmallChunk, {}).ToString(), "ok");
  ASSERT_TRUE(FakeCluster::Eventually([&] { return sent() > 1280; }));
  for (int i = 0; i < 5; ++i) EXPECT_EQ(TryFlush(), StatusCode::kInterrupted);
  EXPECT_LE(sent(), 1280U + 4 * 64);
  link_.Drain();
  EXPECT_EQ(file_->Flush().ToString(), "ok");
  EXPECT_EQ(sent(), kChunks);
}

TEST_F(WriteProgressTest, NoCostGrowsWithTheChunksThatWereWritten) {
  constexpr uint64_t kChunks = 3000;
  Open(kSmallChunk);
  // Keeps every chunk active.
  link_.Queue([](ServerId server, MessageType, size_t) { return server == ServerId(3); });
  clock_.Advance(kNanosPerSecond);
  EXPECT_LT(VisitsOf([&] {
              for (uint64_t i = 0; i < kChunks; ++i)
                Write((i * 7 % kChunks) * 2 * kSmallChunk + 3 * kSmallChunk / 4, 100);
              EXPECT_EQ(file_->AllocatedChange(), static_cast<int64_t>(kChunks * 4096));
              ASSERT_EQ(file_->FlushDurable().ToString(), "ok");
            }),
            100 * kChunks);
  EXPECT_EQ(cluster_.master().Chunks().size(), kChunks) << "none is opened ahead";
  EXPECT_EQ(file_->TakeCommit().durable.size(), kChunks);
  EXPECT_LT(VisitsOf([&] { timers_.Fire(); }), kChunks);
  EXPECT_LT(VisitsOf([&] {
              Write(0, 100);
              ASSERT_EQ(file_->FlushDurable().ToString(), "ok");
              EXPECT_EQ(file_->TakeCommit().durable.size(), 1u);
            }),
            100u);
  Write(0, 100);
  EXPECT_GT(file_->AllocatedChange(), 0);
  ASSERT_TRUE(file_->Truncate(0, {}).ok());
  EXPECT_EQ(file_->AllocatedChange(), 0);
}

}  // namespace
}  // namespace cairn::client
