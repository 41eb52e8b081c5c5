#include "client/session/master_clock.h"

#include <gtest/gtest.h>

namespace cairn::client {
namespace {

constexpr int64_t kMasterNoon = 1'800'000'000 * kNanosPerSecond;

TEST(MasterClockTest, ItIsLocalWithAMasterThatSendsNoTime) {
  const ManualClock local;
  MasterClock clock(&local);
  clock.Heard(0);
  EXPECT_EQ(clock.WallNanos(), local.WallNanos());
  clock.Answered(kMasterNoon, local.NowNanos());
  EXPECT_EQ(clock.WallNanos(), kMasterNoon);
  clock.Answered(0, local.NowNanos());  // after a downgrade
  EXPECT_EQ(clock.SkewNanos(), 0);
}

TEST(MasterClockTest, OnlyARoundTripPutsItBack) {
  ManualClock local;
  MasterClock clock(&local);
  clock.Heard(kMasterNoon);
  const int64_t asked_ns = local.NowNanos();
  local.Advance(2 * kNanosPerSecond);
  const int64_t estimate = clock.WallNanos();
  EXPECT_EQ(estimate, kMasterNoon + 1'999 * kNanosPerMilli);
  clock.Heard(kMasterNoon);
  clock.Answered(kMasterNoon + 1, asked_ns);  // both were only delayed
  EXPECT_EQ(clock.WallNanos(), estimate);
  clock.Answered(kMasterNoon, local.NowNanos());
  EXPECT_EQ(clock.WallNanos(), kMasterNoon);
}

}  // namespace
}  // namespace cairn::client
