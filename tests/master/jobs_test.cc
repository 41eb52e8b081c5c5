// The master's background jobs at sizes beyond their queues and slots. All times are virtual.
#include <gtest/gtest.h>

#include <random>

#include "common/chunk_set.h"
#include "common/features.h"
#include "master/state/chunk_queries.h"
#include "tests/master/fakes.h"

namespace cairn::master {
namespace {

TEST(ChunkSetTest, BehavesLikeASet) {
  ChunkSet set;
  std::set<ChunkId> expected;
  std::mt19937_64 random(1);
  for (int i = 0; i < 5000; ++i) {
    const uint64_t page = 1 + random() % 4;
    const ChunkId chunk((page << 17) - 2 + random() % 4);
    if (random() % 2 == 0) {
      ASSERT_EQ(set.Insert(chunk), expected.insert(chunk).second);
    } else {
      ASSERT_EQ(set.Erase(chunk), expected.erase(chunk) == 1);
    }
    const auto next = expected.upper_bound(chunk);
    ASSERT_EQ(set.Next(chunk), next == expected.end() ? ChunkId{} : *next);
  }
}

TEST(RepairScannerTest, AllChunksOfALargeFileAreLookedAtWithoutAScanOfTheCluster) {
  Harness harness;
  std::vector<int> looks(160'000);
  RepairScanner scanner(harness.core().txn(), harness.core().servers(),
                        [&](ChunkId chunk) { ++looks[chunk.value() - 1]; });
  for (uint64_t i = 0; i < 2 * looks.size(); ++i) scanner.Look(ChunkId(i % looks.size() + 1));
  EXPECT_FALSE(scanner.scanning_all());
  while (scanner.looking()) scanner.RunLooks();
  EXPECT_EQ(std::ranges::count(looks, 1), std::ssize(looks));
}

TEST(JobMeterTest, TheTimeLeftFollowsTheRecentSpeed) {
  JobMeter meter;
  int64_t now_ns = 0;
  int64_t left = 0;
  const auto after = [&](int seconds, int64_t change_per_second) {
    for (int i = 0; i < seconds; ++i) meter.Update(now_ns += kNanosPerSecond, left += change_per_second);
    return meter.seconds_left();
  };
  EXPECT_EQ(after(10, 1000), 0U) << "work is still being found";
  EXPECT_EQ(after(100, -50), 100U);
  EXPECT_EQ(after(100, -10), 400U);
  EXPECT_EQ(after(200, 0), 0U);
}

TEST(CopySpeedTest, MeasurementsReplaceTheAssumptions) {
  CopySpeedMeter meter;
  meter.EndPeriod(kNanosPerSecond, {});
  for (int i = 0; i < 600; ++i) meter.CountSmall();
  meter.EndPeriod(3 * kNanosPerSecond, {.small_copies = 100});
  meter.EndPeriod(100 * kNanosPerSecond, {.small_copies = 1});
  meter.CountLarge(400'000'000 - CopySpeed::kOverheadBytes);
  meter.EndPeriod(110 * kNanosPerSecond, {.receiving_disks = 4, .beside_clients = true});
  EXPECT_DOUBLE_EQ(meter.speed().small_chunks_per_second, 300);
  EXPECT_DOUBLE_EQ(meter.speed().busy_disk_bytes_per_second, 10e6);
  EXPECT_DOUBLE_EQ(meter.speed().idle_disk_bytes_per_second, CopySpeed().idle_disk_bytes_per_second);
}

class JobsTest : public testing::Test {
 protected:
  // The files are on the first three servers.
  void Start(uint32_t servers, uint64_t files, uint64_t bytes = 4096) {
    h_.RestartMaster();
    h_.on_register = [this, used = files * bytes](uint32_t index, proto::Register* request) {
      request->set_incarnation(incarnation_);
      request->mutable_disks(0)->set_used_bytes(index <= 3 ? used : 0);
      request->mutable_disks(0)->set_chunks(index <= 3 ? 1000 : 0);
      for (uint64_t i = 1; i < disks_; ++i) {
        proto::DiskInfo* disk = request->add_disks();
        *disk = request->disks(0);
        disk->set_disk_uuid(Uuid{2 + i, index}.ToString());
        disk->set_path("/disk" + std::to_string(i));
      }
    };
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
    client_ = h_.NewClient();
    client_->Hello();
    for (uint64_t i = 0; i < files; ++i) h_.SealedFile(*client_, std::to_string(i), bytes);
    for (uint32_t i = 4; i <= servers; ++i) h_.StartServer(i);
    h_.Advance(2000);
  }
  proto::StatusResponse Shown() {
    proto::StatusResponse status;
    h_.core().parts().status_admin.FillStatus(&status);
    return status;
  }
  proto::JobProgress Job(const std::string& kind) {
    const proto::StatusResponse status = Shown();
    for (const proto::JobProgress& job : status.jobs()) {
      if (job.kind() == kind) return job;
    }
    return {};
  }
  proto::RebalancePlan Plan(uint64_t rate, uint64_t exact_moves = 10'000) {
    return PlanRebalance(h_.core().txn(), h_.core().servers(), {}, 0, rate, {.small_chunks_per_second = 10},
                         exact_moves);
  }
  void Rebalance(uint64_t rate) {
    h_.ReportUsage();
    proto::RebalanceRequest request;
    request.set_action(proto::REBALANCE_APPLY);
    request.set_threshold_percent(0);
    request.set_bytes_per_second(rate);
    ASSERT_TRUE(h_.core().rebalancer().Change(request, Plan(rate).bytes()).ok());
  }
  void Drain(uint32_t server) {
    ASSERT_TRUE(
        h_.core().server_keeper().SetMode(ServerId(server), proto::SERVER_DRAINING, 0, "", "", 0).ok());
  }
  void SetPolicy(const proto::Policy& policy) {
    proto::Request request;
    request.mutable_set_policy()->set_inode(kRootInode.value());
    *request.mutable_set_policy()->mutable_policy() = policy;
    ASSERT_EQ(client_->Call(request).status().message(), "");
  }
  // Outside a round, which would measure the load anew.
  uint64_t RunningAfterOverloadedTicks() {
    Components& parts = h_.core().parts();
    for (int i = 0; i < 5; ++i) {
      h_.clock().Advance(200 * kNanosPerMilli);
      parts.time.BeginRound();
      parts.time.set_overloaded(true);
      parts.repair.Tick();
      parts.rebalancer.Tick();
    }
    return parts.repair.counters().running;
  }
  // Every command succeeds, also those for fragments.
  void ConfirmCommands(FakeServer& server) {
    for (const proto::Command& command : std::exchange(server.commands, {})) {
      auto answer = std::make_shared<proto::ChunkserverMessage>();
      answer->mutable_result()->set_number(command.number());
      for (const proto::ChunkCommand& one : command.chunks()) {
        proto::Stripe stripe = one.cold().layout().stripe();
        while (stripe.hashes_size() < 3) stripe.add_hashes(std::string(16, 'h'));
        answer->mutable_result()->add_results()->set_data(stripe.SerializeAsString());
      }
      h_.core().inbox().Push(ServerMessageEvent{server.shared_from_this(), std::move(answer)});
    }
  }

  Harness h_;
  std::shared_ptr<FakeClient> client_;
  uint64_t disks_ = 1;
  uint64_t incarnation_ = 1;
};

TEST_F(JobsTest, SmallChunksAreRebalancedInBatchesUntilTheServersAreEven) {
  Start(6, 400);
  Rebalance(10ULL << 30);
  h_.Advance(5000);
  EXPECT_GE(Shown().moved_chunks(), 590U);
  h_.Advance(10'000);  // for the reports that confirm it
  EXPECT_EQ(Shown().rebalance().state(), "idle");
  EXPECT_LE(std::ranges::count_if(h_.server(4).commands,
                                  [](const auto& command) { return command.chunks(0).has_sync(); }),
            30);
}

TEST_F(JobsTest, AFinishedMoveStartsTheNextWithoutATick) {
  Start(4, 100, 64 << 20);
  Rebalance(0);
  h_.Advance(600);
  EXPECT_GE(Shown().moved_chunks(), 70U);
}

TEST_F(JobsTest, AnExplicitRateLimitsBatchesAndTheTimeLeftFollowsIt) {
  Start(4, 400);
  Rebalance(uint64_t{20} * 4096);
  h_.Advance(5000);
  EXPECT_NEAR(Shown().moved_chunks(), 100, 10);
  EXPECT_NEAR(Job("rebalance").seconds_left(), 10, 2);
}

TEST_F(JobsTest, TheTimeLeftIsNeverShorterThanTheRateAllows) {
  Start(4, 40, 64 << 10);
  Rebalance(64);
  h_.Advance(3000);
  EXPECT_GT(Job("rebalance").seconds_left(), 25'000U);
}

TEST_F(JobsTest, PauseAndResumeStartNothing) {
  Start(4, 10);
  Rebalance(0);
  h_.Advance(5000);
  for (const auto action : {proto::REBALANCE_PAUSE, proto::REBALANCE_RESUME}) {
    proto::RebalanceRequest request;
    request.set_action(action);
    ASSERT_TRUE(h_.core().rebalancer().Change(request, 0).ok());
  }
  EXPECT_EQ(Shown().rebalance().state(), "idle");
}

TEST_F(JobsTest, ADrainingDiskShowsItsTimeLeft) {
  Start(3, 0);
  for (uint64_t left = 100; left >= 80; --left) {
    proto::DiskInfo& disk = h_.core().servers().Find(ServerId(1))->disks[0];
    disk.set_draining(true);
    disk.set_used_bytes(left);
    h_.Advance(1000);
  }
  EXPECT_EQ(Job("disk-drain").done(), 20U);
  EXPECT_NEAR(Job("disk-drain").seconds_left(), 80, 20);
}

TEST_F(JobsTest, APlanCountsTheTimeOfSmallChunksAndMayBeSampled) {
  Start(4, 800);
  EXPECT_NEAR(Plan(10ULL << 30).eta_seconds(), 60, 2);
  EXPECT_NEAR(Plan(4096).eta_seconds(), 600, 5);
  EXPECT_NEAR(Plan(0, 50).moves(), 600, 60);
}

TEST_F(JobsTest, SlotsGrowWithTheDisks) {
  disks_ = 12;
  Start(4, 100, 64 << 20);
  h_.server(4).copies_slowly = true;
  Drain(1);
  h_.Advance(1000);
  EXPECT_EQ(Shown().repairs_running(), 48U);
  EXPECT_EQ(Job("drain").total(), 100U);
}

TEST_F(JobsTest, AnExplicitLimitCountsForTheWholeServer) {
  disks_ = 12;
  h_.next_options().max_repairs_per_server = 3;
  Start(4, 100, 64 << 20);
  h_.server(4).copies_slowly = true;
  Drain(1);
  h_.Advance(1000);
  EXPECT_EQ(Shown().repairs_running(), 3U);
}

TEST_F(JobsTest, WhatTheQueueDroppedNeedsNoSecondScan) {
  h_.next_options().repair_queue_capacity = 20;
  Start(4, 200);
  Drain(1);
  h_.Advance(10'000);
  EXPECT_EQ(Shown().moved_chunks(), 200U);
}

TEST_F(JobsTest, RepairWaitsForAServerThatLoadsItsDisks) {
  Start(4, 5);
  h_.StopServer(1);
  h_.core().servers().Find(ServerId(1))->loading.until_ns = h_.core().now() + 60 * kNanosPerSecond;
  h_.Advance(50'000);
  EXPECT_EQ(Shown().repaired_chunks(), 0U);
  h_.Advance(12'000);
  EXPECT_EQ(Shown().repaired_chunks(), 5U);
}

TEST_F(JobsTest, AnOverloadedMasterStartsNoMoves) {
  Start(4, 50);
  Rebalance(0);
  EXPECT_EQ(RunningAfterOverloadedTicks(), 0U);
  Drain(1);
  EXPECT_EQ(RunningAfterOverloadedTicks(), 0U);
}

TEST_F(JobsTest, AnOverloadedMasterRepairsEndangeredChunksAndAFewOthers) {
  Start(3, 50);
  const std::vector<ChunkId> chunks = AllChunks(h_.core().txn(), {}, 50);
  for (const ChunkId chunk : chunks) h_.core().audit().Missing(ServerId(1), chunk);
  EXPECT_EQ(RunningAfterOverloadedTicks(), 4U);
  for (size_t i = 30; i < 50; ++i) h_.core().audit().Missing(ServerId(2), chunks[i]);
  EXPECT_EQ(RunningAfterOverloadedTicks(), 24U);
}

TEST_F(JobsTest, CoolingIsNeverIdleWhileChunksAreDue) {
  disks_ = 4;
  h_.next_options().repair_queue_capacity = 10;
  Start(3, 100, 2 << 20);
  // Beside so much data, the room that they borrow holds none of them up.
  h_.core().servers().Find(ServerId(1))->disks[0].set_used_bytes(10ULL << 30);
  for (uint32_t i = 1; i <= 3; ++i) h_.server(i).mute = true;
  proto::Policy policy;
  policy.mutable_cold()->set_after_seconds(1);
  policy.mutable_cold()->set_data_fragments(2);
  policy.mutable_cold()->set_parity_fragments(1);
  SetPolicy(policy);
  h_.Advance(400);
  EXPECT_EQ(Job("cooling").total(), 100U);
  // Three at a time, of four steps each.
  for (int step = 0; step < 34 * 4; ++step) {
    for (uint32_t i = 1; i <= 3; ++i) ConfirmCommands(h_.server(i));
    h_.Advance(20);
  }
  h_.Advance(2000);
  EXPECT_EQ(Shown().cold().coded_chunks(), 100U);
  EXPECT_EQ(Job("cooling").total(), 0U);
}

class HealthMarkTest : public JobsTest {
 protected:
  void SetUp() override {
    h_.next_options().min_chunks_for_health_mark = 1;
    h_.next_options().command_timeout_ms = 60'000;
    h_.servers_use_digests = true;
    Start(3, 300);
  }
  // The comparison of the first server stops after one range.
  std::string HealthDuringTheCheck() {
    h_.replicas(1).holds_ranges = true;
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
    h_.Advance(1500);
    h_.server(1).AnswerHeld();
    h_.Advance(15'000);
    EXPECT_NE(Job("compare").total(), 0U);
    return Shown().health();
  }
};

TEST_F(HealthMarkTest, AHealthyClusterStaysHealthyThroughTwoFailovers) {
  for (int i = 0; i < 2; ++i) {
    h_.RestartMaster();
    EXPECT_NE(Shown().health(), "healthy");
    EXPECT_EQ(HealthDuringTheCheck(), "healthy");
  }
}

TEST_F(HealthMarkTest, RestartedServersAreCheckedFirst) {
  h_.RestartMaster();
  ++incarnation_;
  EXPECT_EQ(HealthDuringTheCheck(), "degraded");
}

TEST_F(HealthMarkTest, AFaultOfTheLastRoundIsNotForgotten) {
  h_.core().audit().Missing(ServerId(1), AllChunks(h_.core().txn(), {}, 300).back());
  ASSERT_TRUE(h_.core().RunOnce(0).ok());
  h_.RestartMaster();
  EXPECT_EQ(HealthDuringTheCheck(), "degraded");
}

TEST_F(HealthMarkTest, AChangedPolicyIsCheckedFirst) {
  proto::Policy policy;
  policy.set_failure_domain("host");
  SetPolicy(policy);
  h_.RestartMaster();
  EXPECT_EQ(HealthDuringTheCheck(), "degraded");
}

TEST_F(HealthMarkTest, ALogThatLostPowerIsNotTrusted) {
  h_.KeepDisk();
  h_.LosePower();
  EXPECT_EQ(HealthDuringTheCheck(), "degraded");
}

}  // namespace
}  // namespace cairn::master
