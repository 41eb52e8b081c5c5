#include "chunkserver/disks/scrub_pace.h"

#include <gtest/gtest.h>

#include <algorithm>

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kFullDiskBytes = 16'000'000'000'000;

struct Pass {
  double hours = 0;
  ScrubOutlook after_a_day;
};

// In virtual time, on a disk that gives at most `disk_rate`.
Pass Scrub(const ScrubberOptions& options, uint64_t disk_rate, int64_t stopped_days = 0) {
  ManualClock clock;
  ScrubRecord record{
      .started_unix_ms = clock.WallNanos() / kNanosPerMilli, .running = true, .total_bytes = kFullDiskBytes};
  clock.Advance(stopped_days * 86'400 * kNanosPerSecond);
  ScrubPace pace(options, &clock);
  Pass pass;
  for (; record.bytes < record.total_bytes; ++pass.hours) {
    const ScrubOutlook outlook = pace.Plan(record, {});
    if (pass.hours == 24) pass.after_a_day = outlook;
    record.bytes += 3600 * std::min(disk_rate, outlook.bytes_per_second);
    clock.Advance(3600 * kNanosPerSecond);
  }
  EXPECT_NEAR(static_cast<double>(pass.after_a_day.left_s) / 3600, pass.hours - 24, 2);
  return pass;
}

TEST(ScrubPaceTest, AFullDiskKeepsThePeriodAlsoAfterAStop) {
  for (const int days : {0, 5}) {
    const Pass pass = Scrub({}, 50 << 20, days);
    EXPECT_NEAR(days + pass.hours / 24, 11.2, 0.1);
    EXPECT_FALSE(pass.after_a_day.behind);
  }
}

TEST(ScrubPaceTest, ADiskThatCannotKeepThePeriodSaysSoEarly) {
  EXPECT_TRUE(Scrub({}, 10 << 20).after_a_day.behind);
}

TEST(ScrubPaceTest, AnOverduePassDoesNotTakeTheWholeDisk) {
  EXPECT_LT(Scrub({}, 200 << 20, 30).after_a_day.bytes_per_second, 64u << 20);
}

TEST(ScrubPaceTest, AFixedRateStaysAndALongerIntervalIsThePeriod) {
  const ScrubOutlook fixed = Scrub({.fixed_rate = true}, 50 << 20).after_a_day;
  EXPECT_EQ(fixed.bytes_per_second, 8u << 20);
  EXPECT_TRUE(fixed.behind);
  EXPECT_FALSE(
      Scrub({.pass_interval_ms = 30 * 86'400'000ll, .fixed_rate = true}, 50 << 20).after_a_day.behind);
}

TEST(ScrubPaceTest, ItRestsUntilClientsPauseUnlessTheRateIsFixed) {
  for (const bool fixed : {false, true}) {
    int asked = 0;
    ScrubPace({.fixed_rate = fixed, .clients = [&] { return ++asked < 2; }}, SystemClock::Get())
        .RestAfterRead(kNanosPerSecond);
    EXPECT_EQ(asked, fixed ? 0 : 2);
  }
}

}  // namespace
}  // namespace cairn::chunkserver
