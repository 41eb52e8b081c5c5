// The small engines: worker pool, group flusher, scrubber.
#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <thread>

#include "chunkserver/control/command_executor.h"
#include "chunkserver/transfer/copier.h"
#include "chunkserver/disks/group_flusher.h"
#include "chunkserver/disks/scrubber.h"
#include "common/worker_pool.h"
#include "tests/chunkserver/data_node.h"

namespace cairn::chunkserver {
namespace {

TEST(WorkerPoolTest, TheQueueIsBoundedAndFinishedBeforeTheEnd) {
  std::promise<void> go;
  std::shared_future<void> gate(go.get_future());
  std::atomic<int> ran{0};
  WorkerPool pool("test", 1, 3);
  std::promise<void> running;
  ASSERT_TRUE(pool.TrySubmit([&] {
    running.set_value();
    gate.wait();
    ++ran;
  }));
  running.get_future().wait();
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(pool.TrySubmit([&] { ++ran; }));
  EXPECT_FALSE(pool.TrySubmit([&] { ++ran; }));
  EXPECT_EQ(pool.queued(), 3u);
  go.set_value();
  pool.Stop();
  EXPECT_EQ(ran, 4);
  EXPECT_FALSE(pool.TrySubmit([&] { ++ran; }));
}

TEST(WorkerPoolTest, OneLaneDoesNotTakeAllThreads) {
  std::promise<void> go;
  std::shared_future<void> gate(go.get_future());
  std::atomic<int> ran{0};
  WorkerPool pool("test", 2, 10, 1);
  ASSERT_TRUE(pool.TrySubmit([&] { gate.wait(); }, 1));
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(pool.TrySubmit([&] { ++ran; }, 1));
  std::promise<int> other;
  ASSERT_TRUE(pool.TrySubmit([&] { other.set_value(ran); }, 2));
  EXPECT_EQ(other.get_future().get(), 0);
  go.set_value();
  pool.Stop();
  EXPECT_EQ(ran, 3);
}

TEST(WorkerPoolTest, ADiskThatHangsLeavesAThreadToReadsOfTheOthers) {
  DataNode node(ServerId{1}, 2);
  Caller caller(node.peer());
  replication::ReplicaInfo info;
  const auto data = Pattern(4096, 1);
  for (uint64_t i = 1; i <= 2; ++i) ASSERT_TRUE(caller.Mutate(WriteRequest(ChunkId{i}, {Epoch{5}, 1}, Stamp{}, 0, data), data).ok());
  const size_t hangs = node.store(0).Query(ChunkId{1}, &info).ok() ? 0 : 1;
  ASSERT_TRUE(node.store(1 - hangs).Query(ChunkId{2}, &info).ok());
  std::promise<void> go;
  node.store(hangs).on_read = [gate = std::shared_future<void>(go.get_future())] { gate.wait(); };
  std::vector<std::future<Caller::Reply>> waiting;
  for (int i = 0; i < 5; ++i) {
    waiting.push_back(caller.Send(wire::MessageType::kRead, wire::Encode(wire::ReadRequest{.chunk = ChunkId{1}, .length = 4096})));
  }
  const auto read = caller.Read({.chunk = ChunkId{2}, .length = 4096});
  EXPECT_TRUE(read.ok()) << read.status().ToString();
  go.set_value();
  for (auto& reply : waiting) EXPECT_TRUE(reply.get().status.ok());
}

// Somebody waits for tombstones, and they are short: no other thread is needed. Whatever may take long goes
// to the pools.
TEST(CommandExecutorTest, OnlyBatchesOfTombstonesRunAtOnce) {
  std::vector<MemoryStore*> stores;
  const auto disks = MemoryDisks(1, &stores);
  Copier copier(disks.get(), nullptr, SystemClock::Get(), {});
  CommandExecutor executor(disks.get(), &copier, {});
  executor.Stop();  // no pool runs any more
  proto::Command batch;
  batch.set_number(7);
  for (uint64_t chunk : {1, 2}) {
    proto::ChunkCommand* command = batch.add_chunks();
    command->set_chunk(chunk);
    command->mutable_prepare_delete()->set_epoch(9);
  }
  proto::CommandResult result;
  ASSERT_TRUE(executor.ExecuteNow(batch, &result));
  EXPECT_EQ(result.number(), 7u);
  ASSERT_EQ(result.results_size(), 2);
  for (const auto& one : result.results()) {
    EXPECT_EQ(one.status().code(), 0u) << one.status().message();
    EXPECT_EQ(one.info().tombstone(), 9u);
  }
  batch.mutable_chunks(0)->mutable_abort_delete()->set_epoch(10);
  result.Clear();
  ASSERT_TRUE(executor.ExecuteNow(batch, &result));
  EXPECT_EQ(result.results(0).info().tombstone(), 0u);

  batch.add_chunks()->mutable_begin()->set_durable(true);
  result.Clear();
  EXPECT_FALSE(executor.ExecuteNow(batch, &result));
  EXPECT_EQ(result.results_size(), 0) << "nothing is done by halves";
}

TEST(GroupFlusherTest, TheErrorOfTheDiskReachesEverybodyOfTheGroup) {
  MemoryStore store;
  store.HoldFlushes(true);
  std::vector<std::promise<Status>> results(5);
  {
    GroupFlusher flusher(&store);
    for (auto& result : results) {
      flusher.Flush([&result](const Status& status) { result.set_value(status); });
    }
    store.Fail("full of sand");
    store.HoldFlushes(false);
  }
  for (auto& result : results) EXPECT_EQ(result.get_future().get().code(), StatusCode::kIoError);
}

TEST(GroupFlusherTest, WithAnIntervalItSyncsUnasked) {
  MemoryStore store;
  GroupFlusher flusher(&store);
  flusher.SetInterval(1);
  for (int i = 0; i < 20'000 && store.flushes() < 3; ++i) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  EXPECT_GE(store.flushes(), 3);
}

TEST(SyncLagTest, TwoLateSyncsAreReportedForAMinute) {
  SyncLag lag(1'000);
  lag.OnSynced(0, 1'000);
  lag.OnSynced(1'000, 4'000);
  EXPECT_EQ(lag.LagMs(4'000), 0u) << "the process may have been paused";
  lag.OnSynced(4'000, 6'000);
  EXPECT_EQ(lag.LagMs(6'000), 5'000u) << "a write just after 1 s is on disk at 6 s";
  lag.OnSynced(6'000, 6'000);
  EXPECT_EQ(lag.LagMs(65'000), 5'000u);
  EXPECT_EQ(lag.LagMs(66'000), 0u);

  SyncLag off;
  for (const int64_t began_ms : {0, 9'000}) off.OnSynced(began_ms, began_ms + 9'000);
  EXPECT_EQ(off.LagMs(18'000), 0u);
}

TEST(ScrubberTest, EveryBadBlockIsFoundMarkedAndReported) {
  std::vector<MemoryStore*> stores;
  const auto disks = MemoryDisks(2, &stores);
  for (uint64_t i = 1; i <= 40; ++i) {
    const auto data = Pattern(3 << 20, i);
    replication::ReplicaInfo info;
    for (uint64_t part = 0; part < 3; ++part) {
      const std::vector<std::byte> piece(data.begin() + static_cast<ptrdiff_t>(part << 20),
                                         data.begin() + static_cast<ptrdiff_t>((part + 1) << 20));
      ASSERT_TRUE(
          disks
              ->Mutate(WriteRequest(ChunkId{i}, {Epoch{5}, part + 1},
                                    part == 0 ? std::optional(Stamp{}) : std::nullopt, part << 20, piece),
                       piece, &info)
              .ok());
    }
  }
  const auto damage = [&](uint64_t chunk, uint64_t block) {
    replication::ReplicaInfo info;
    for (MemoryStore* store : stores) {
      if (store->Query(ChunkId{chunk}, &info).ok()) store->DamageBlock(ChunkId{chunk}, block);
    }
  };
  damage(3, 0);
  damage(3, 767);
  damage(38, 300);
  std::vector<std::pair<uint64_t, uint64_t>> reported;
  Scrubber scrubber(disks.get(), SystemClock::Get(),
                    [&](ChunkId chunk, uint64_t offset, uint64_t, const std::string&) {
                      reported.emplace_back(chunk.value(), offset / 4096);
                    },
                    {.rate_bytes_per_second = 0});
  const ScrubResult result = scrubber.ScrubOnce();
  EXPECT_EQ(result.chunks, 40u);
  EXPECT_EQ(result.bad_blocks, 3u);
  uint64_t chunks = 0, bad_blocks = 0;
  ASSERT_EQ(scrubber.Progress().size(), stores.size());
  for (const ScrubProgress& disk : scrubber.Progress()) {
    chunks += disk.record.chunks;
    bad_blocks += disk.record.bad_blocks;
    EXPECT_GT(disk.record.last_complete_unix_ms, 0) << disk.path;
    EXPECT_EQ(disk.record.bytes, disk.record.total_bytes) << disk.path;
  }
  EXPECT_EQ(chunks, 40u);
  EXPECT_EQ(bad_blocks, 3u);
  std::sort(reported.begin(), reported.end());
  EXPECT_EQ(reported, (std::vector<std::pair<uint64_t, uint64_t>>{{3, 0}, {3, 767}, {38, 300}}));
  replication::ReplicaInfo info;
  for (uint64_t i = 1; i <= 40; ++i) {
    ASSERT_TRUE(disks->Query(ChunkId{i}, &info).ok());
    EXPECT_EQ(info.corrupt, i == 3 || i == 38) << i;
  }
}

TEST(ScrubberTest, APassKeepsToItsRate) {
  constexpr size_t kCharged = 64 << 10;  // also what a smaller one counts as
  for (const size_t bytes : {size_t{4096}, kCharged}) {
    SCOPED_TRACE(bytes);
    std::vector<MemoryStore*> stores;
    const auto disks = MemoryDisks(1, &stores);
    const auto data = Pattern(bytes, 1);
    replication::ReplicaInfo info;
    for (uint64_t i = 1; i <= 4; ++i) {
      ASSERT_TRUE(disks->Mutate(WriteRequest(ChunkId{i}, {Epoch{5}, 1}, Stamp{}, 0, data), data, &info).ok());
    }
    Scrubber scrubber(disks.get(), SystemClock::Get(), [](ChunkId, uint64_t, uint64_t, const std::string&) {},
                      {.rate_bytes_per_second = 10 * kCharged});
    const int64_t began_ns = SystemClock::Get()->NowNanos();
    EXPECT_EQ(scrubber.ScrubOnce().chunks, 4u);
    EXPECT_GE(SystemClock::Get()->NowNanos() - began_ns, 250 * kNanosPerMilli) << "100 ms for each chunk but the last";
  }
}

TEST(ScrubberTest, StoppingCutsAPassShort) {
  std::vector<MemoryStore*> stores;
  const auto disks = MemoryDisks(1, &stores);
  const auto data = Pattern(1 << 20, 1);
  replication::ReplicaInfo info;
  for (uint64_t i = 1; i <= 3; ++i) {
    ASSERT_TRUE(disks->Mutate(WriteRequest(ChunkId{i}, {Epoch{5}, 1}, Stamp{}, 0, data), data, &info).ok());
  }
  // One byte per second: the pass would take days.
  Scrubber scrubber(disks.get(), SystemClock::Get(), [](ChunkId, uint64_t, uint64_t, const std::string&) {},
                    {.rate_bytes_per_second = 1, .first_pass_after_ms = 0});
  scrubber.Start();
  scrubber.Stop();
}

TEST(ScrubberTest, APassGoesOnBehindWhatWasReadBeforeARestart) {
  std::vector<MemoryStore*> stores;
  const auto disks = MemoryDisks(1, &stores);
  const auto data = Pattern(1 << 20, 1);
  replication::ReplicaInfo info;
  for (uint64_t i = 1; i <= 3; ++i) {
    ASSERT_TRUE(disks->Mutate(WriteRequest(ChunkId{i}, {Epoch{5}, 1}, Stamp{}, 0, data), data, &info).ok());
  }
  std::atomic<int> reads{0};
  stores[0]->on_read = [&] { ++reads; };
  const auto wait_for = [](const auto& condition) {
    for (int i = 0; i < 3000 && !condition(); ++i) std::this_thread::sleep_for(std::chrono::milliseconds(10));
    return condition();
  };
  const DamageSink ignore = [](ChunkId, uint64_t, uint64_t, const std::string&) {};
  {
    // The first piece is free, the second one would take days.
    Scrubber scrubber(disks.get(), SystemClock::Get(), ignore, {.rate_bytes_per_second = 1, .first_pass_after_ms = 0});
    scrubber.Start();
    EXPECT_TRUE(wait_for([&] { return scrubber.Progress()[0].record.chunks == 1; }));
  }
  const ScrubRecord stopped = stores[0]->scrub_record();
  EXPECT_TRUE(stopped.running);
  EXPECT_EQ(stopped.last, ChunkId{1});
  EXPECT_EQ(stopped.bytes, 1u << 20);
  EXPECT_EQ(stopped.total_bytes, 3u << 20);
  EXPECT_EQ(reads, 1);
  Scrubber scrubber(disks.get(), SystemClock::Get(), ignore, {.rate_bytes_per_second = 1ull << 40, .first_pass_after_ms = 0});
  EXPECT_EQ(disks->States()[0].scrub, stopped) << "known before the first pass";
  scrubber.Start();
  EXPECT_TRUE(wait_for([&] { return stores[0]->scrub_record().last_complete_unix_ms != 0; }));
  EXPECT_EQ(reads, 3);
  const ScrubRecord complete = stores[0]->scrub_record();
  EXPECT_FALSE(complete.running);
  EXPECT_EQ(complete.started_unix_ms, stopped.started_unix_ms);
  EXPECT_EQ(complete.bytes, 3u << 20);
}

TEST(ScrubberTest, OnlyAnEmptyDiskHasItsFirstPassAtOnce) {
  std::vector<MemoryStore*> stores;
  const auto disks = MemoryDisks(2, &stores);
  const auto data = Pattern(4096, 1);
  replication::ReplicaInfo info;
  ASSERT_TRUE(stores[0]->Mutate(WriteRequest(ChunkId{1}, {Epoch{5}, 1}, Stamp{}, 0, data), data, &info).ok());
  Scrubber scrubber(disks.get(), SystemClock::Get(), [](ChunkId, uint64_t, uint64_t, const std::string&) {}, {.first_pass_after_ms = 3'600'000});
  scrubber.Start();
  for (int i = 0; i < 3000 && stores[1]->scrub_record().last_complete_unix_ms == 0; ++i) std::this_thread::sleep_for(std::chrono::milliseconds(10));
  scrubber.Stop();
  EXPECT_NE(stores[1]->scrub_record().last_complete_unix_ms, 0);
  EXPECT_EQ(stores[0]->scrub_record(), ScrubRecord{});
}

TEST(ScrubberTest, WhatWasCompleteBeforeARestartIsNotReadAgainAtOnce) {
  constexpr int64_t kDay = 24 * 3600 * 1000;
  EXPECT_EQ(Scrubber::DueInMs({}, kDay, 5 * kDay), 0);
  EXPECT_EQ(Scrubber::DueInMs({.started_unix_ms = 4 * kDay, .running = true}, kDay, 4 * kDay + 1), 0);
  const ScrubRecord complete{.started_unix_ms = 4 * kDay, .last_complete_unix_ms = 4 * kDay + 1000};
  EXPECT_EQ(Scrubber::DueInMs(complete, kDay, 4 * kDay + 3000), kDay - 3000);
  EXPECT_EQ(Scrubber::DueInMs(complete, kDay, 6 * kDay), 0);
  EXPECT_EQ(Scrubber::DueInMs(complete, kDay, 0), kDay) << "the clock was set back";
}

}  // namespace
}  // namespace cairn::chunkserver
