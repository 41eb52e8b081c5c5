#include "master/servers/latency_watch.h"

#include <gtest/gtest.h>

#include "common/clock.h"

namespace cairn::master {
namespace {

// A server that is asked for `per_second` syncs and writes a second.
struct Server {
  LatencyWatch watch;
  proto::Traffic traffic;
  int64_t now_ns = kNanosPerSecond;

  void Run(int seconds, double sync_ms, double write_ms = 0.1, uint64_t per_second = 50) {
    for (int i = 0; i < seconds; ++i) {
      now_ns += kNanosPerSecond;
      traffic.set_syncs(traffic.syncs() + per_second);
      traffic.set_sync_nanos(traffic.sync_nanos() + static_cast<uint64_t>(sync_ms * 1e6) * per_second);
      traffic.set_writes(traffic.writes() + per_second);
      traffic.set_write_nanos(traffic.write_nanos() + static_cast<uint64_t>(write_ms * 1e6) * per_second);
      watch.Update(traffic, now_ns);
    }
  }
};

TEST(LatencyWatchTest, ALoadThatWaitsLongerThanUsualIsNoticedWithinSeconds) {
  Server server;
  server.Run(60, 6);
  EXPECT_NEAR(server.watch.RecentMs(LatencyWatch::kSync), 6, 0.1);
  EXPECT_LT(server.watch.Now().times, 1);
  server.Run(3, 90);
  EXPECT_GT(server.watch.Now().times, 4) << server.watch.Now().text;
  EXPECT_NE(server.watch.Now().text.find("a sync takes 80 ms, usually 6."), std::string::npos) << server.watch.Now().text;
  server.Run(8, 6);
  EXPECT_LT(server.watch.Now().times, 1) << server.watch.Now().text;
}

TEST(LatencyWatchTest, AHeartbeatThatComesALittleEarlyCounts) {
  Server server;
  server.Run(1, 6);
  server.now_ns -= kNanosPerSecond / 100;
  server.Run(1, 6);
  EXPECT_NEAR(server.watch.RecentMs(LatencyWatch::kSync), 6, 0.1);
}

TEST(LatencyWatchTest, WhatStaysSlowBecomesUsualWithinMinutes) {
  Server server;
  server.Run(60, 6);
  server.Run(60, 90);
  EXPECT_GT(server.watch.Now().times, 2) << "a minute of moves is not the measure";
  server.Run(1800, 90);
  EXPECT_LT(server.watch.Now().times, 1.2);
}

TEST(LatencyWatchTest, AFractionOfAMillisecondMoreIsNothing) {
  Server server;
  server.Run(60, 0.1, 0.05);
  server.Run(10, 1.5, 1.5);
  EXPECT_LT(server.watch.Now().times, 1) << "fifteen times as long, and nobody notices";
}

TEST(LatencyWatchTest, NobodyWhoWaitsIsNoLoad) {
  Server server;
  server.Run(20, 6);
  server.Run(5, 200);
  server.Run(21, 0, 0, 0);
  EXPECT_EQ(server.watch.RecentMs(LatencyWatch::kSync), 0);
  EXPECT_EQ(server.watch.Now().times, 0);
  // The process starts anew: its sums do, too.
  server.traffic = {};
  server.Run(5, 6);
  EXPECT_NEAR(server.watch.RecentMs(LatencyWatch::kSync), 6, 0.1);
}

TEST(LatencyWatchTest, ASlowServerIsNamedWithFigures) {
  Server servers[4];
  for (int i = 0; i < 4; ++i) servers[i].Run(20, i == 2 ? 180 : 5 + i);
  std::map<ServerId, const LatencyWatch*> all;
  for (uint32_t i = 0; i < 4; ++i) all[ServerId(i + 1)] = &servers[i].watch;
  const auto slow = SlowServers(all);
  ASSERT_EQ(slow.size(), 1u);
  EXPECT_EQ(slow.begin()->first, ServerId(3));
  EXPECT_EQ(slow.begin()->second, "a sync takes 180 ms, elsewhere 8.0 ms");
  all.erase(ServerId(1));
  all.erase(ServerId(2));
  EXPECT_TRUE(SlowServers(all).empty()) << "which of the two is it?";
}

}  // namespace
}  // namespace cairn::master
