#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <future>
#include <map>
#include <random>
#include <string>

#include "cli/bench/workloads.h"
#include "cli/core/format.h"
#include "cli/core/moment.h"
#include "common/rate_limiter.h"
#include "common/settings/settings.h"
#include "common/use_table.h"

namespace cairn {
namespace {

TEST(UseTableTest, ABusyFileStandsOutOfAScanAndTheTotalIsExact) {
  UseTable table;
  for (uint32_t i = 0; i < 100'000; ++i)
    table.Add(i % 20 == 0 ? UseTable::Key{7, 7} : UseTable::Key{100 + i, i}, {.read_bytes = 1});
  const UseTable::Rows rows = table.Take();
  Use total;
  for (const auto& [key, use] : rows) total.Add(use);
  EXPECT_LE(rows.size(), UseTable::kMostRows);
  EXPECT_EQ(total.read_bytes, 100'000);
  EXPECT_EQ(rows.at({7, 7}).read_bytes, 5'000);
}

TEST(SettingsTest, WhatIsShownCanBeSetAgain) {
  for (uint64_t seed = 0; seed < 200; ++seed) {
    std::mt19937_64 random(seed);
    for (const Setting& setting : AllSettings()) {
      const uint64_t value = std::uniform_int_distribution(setting.minimum, setting.maximum)(random);
      EXPECT_EQ(*setting.Parse(setting.Format(value)), value) << setting.name;
      EXPECT_FALSE(setting.Parse(std::to_string(setting.maximum + 1)).ok()) << setting.name;
    }
  }
}

TEST(SettingsTest, ANewRateEndsAWaitAtTheOldOne) {
  RateLimiter limiter(1, SystemClock::Get());
  limiter.Reserve(1'000'000);
  auto taken = std::async(std::launch::async, [&] { return limiter.Take(1); });
  EXPECT_EQ(taken.wait_for(std::chrono::milliseconds(50)), std::future_status::timeout);
  limiter.SetRate(1'000);
  EXPECT_TRUE(taken.get());
}

TEST(MomentTest, ReadsWhatCairnPrintsAndRefusesWhatIsNoTime) {
  for (uint32_t seed = 0; seed < 500; ++seed) {
    const std::string text = cli::IsoTime({100'000 + static_cast<int64_t>(std::mt19937(seed)()), 0});
    EXPECT_EQ(cli::IsoTime({*cli::ParseMoment(text, 0), 0}), text);
  }
  EXPECT_EQ(*cli::ParseMoment("1970-01-02T02:00:00+02:00", 0), 86'400);
  EXPECT_EQ(*cli::ParseMoment(" 2h ", 10'000), 2'800);
  for (const char* text : {"", "2026", "2026-02-30", "25:00", "26-12-30", "@", "@-1", "12/30/2026"})
    EXPECT_FALSE(cli::ParseMoment(text, 0).ok()) << text;
}

TEST(MomentTest, ReadsWordsForDaysAgesAndZones) {
  for (uint32_t seed = 0; seed < 500; ++seed) {
    SCOPED_TRACE(seed);
    const int64_t now = 1'000'000 + static_cast<int64_t>(std::mt19937(seed)());
    const auto read = [now](const std::string& text) { return *cli::ParseMoment(text, now); };
    EXPECT_EQ(read("now"), now);
    EXPECT_EQ(read(std::to_string(seed) + " minutes ago"), now - (int64_t{seed} * 60));
    EXPECT_EQ(read("today"), read("00:00"));
    EXPECT_EQ(read("Yesterday"), *cli::ParseMoment("today", read("today") - 1));
    EXPECT_EQ(read("yesterday 01:00 UTC"), now - (now % 86'400) - 82'800);
  }
  EXPECT_EQ(*cli::ParseMoment("1970-01-02 00:00:01 UTC", 0), 86'401);
  EXPECT_EQ(*cli::ParseMoment("1 hour ago", 10'000), 6'400);
  for (const char* text : {"ago", "5 ago", "5  ago", "@5 ago", "14:05 ago", "UTC", "2h UTC", "yesterdays"})
    EXPECT_FALSE(cli::ParseMoment(text, 1'000'000).ok()) << text;
}

TEST(BenchTest, OnlyAServerFarBehindTheMedianIsAnOutlier) {
  std::map<ServerId, cli::ServerSpeeds> servers{{ServerId(1), {{100, 900}, 9}},
                                                {ServerId(2), {{100, 100}, 9}},
                                                {ServerId(3), {{100, 20}, 9}},
                                                {ServerId(4), {{20, 100}, 1}}};
  cli::MarkOutliers(servers);
  for (const auto& [id, server] : servers)
    EXPECT_EQ(server.outlier, id == ServerId(3) ? "reads at 20 % of the median speed" : "");
}

}  // namespace
}  // namespace cairn
