#include "master/repair/scan_schedule.h"

#include <gtest/gtest.h>

namespace cairn::master {
namespace {

TEST(ScanScheduleTest, ThePauseGrowsWithTheChunksFromAMinuteToADay) {
  ScanSchedule schedule;
  EXPECT_TRUE(schedule.TakeDue(0));
  for (const auto& [chunks, seconds] :
       {std::pair<uint64_t, int64_t>{10, 60}, {1'000'000, 1'000}, {UINT64_MAX, 86'400}}) {
    schedule.OnScanning(0, chunks);
    EXPECT_FALSE(schedule.TakeDue((seconds - 1) * kNanosPerSecond)) << chunks;
    EXPECT_TRUE(schedule.TakeDue(seconds * kNanosPerSecond)) << chunks;
  }
}

TEST(ScanScheduleTest, AChangeDuringAScanHastensOnlyTheNextOne) {
  ScanSchedule schedule;
  schedule.Hasten();
  schedule.OnScanning(0, 1'000'000);
  EXPECT_FALSE(schedule.TakeDue(59 * kNanosPerSecond));
  EXPECT_TRUE(schedule.TakeDue(60 * kNanosPerSecond));
  schedule.OnScanning(60 * kNanosPerSecond, 1'000'000);
  EXPECT_FALSE(schedule.TakeDue(1'000 * kNanosPerSecond));
}

}  // namespace
}  // namespace cairn::master
