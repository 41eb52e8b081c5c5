#include "master/runtime/slices.h"

#include <gtest/gtest.h>

namespace cairn::master {
namespace {

TEST(SlicesTest, LongWorkIsDoneInShortSlicesUntilNothingIsLeft) {
  ManualClock clock;
  Timers timers;
  int left = 100;
  Slices slices(clock, timers, [&] {
    clock.Advance(kNanosPerMilli / 2);
    return --left > 0;
  });
  slices.Run();
  EXPECT_EQ(left, 96);
  slices.Run();
  EXPECT_EQ(left, 96) << "it is under way: others have their turn now";
  while (left > 0) {
    const int before = left;
    ASSERT_GT(timers.NextTime(), clock.NowNanos());
    clock.Advance(timers.NextTime() - clock.NowNanos());
    timers.Run(clock.NowNanos());
    ASSERT_GE(left, before - 4);
  }
  EXPECT_EQ(timers.NextTime(), std::numeric_limits<int64_t>::max());
  left = 1;
  slices.Run();
  EXPECT_EQ(left, 0);
}

TEST(SlicesTest, AnIdleMasterGoesOnInTheNextRound) {
  ManualClock clock;
  Timers timers;
  timers.set_idle(true);
  Slices slices(clock, timers, [] { return true; });
  slices.Run();
  EXPECT_EQ(timers.NextTime(), clock.NowNanos() + 1);
}

TEST(SlicesTest, AClockThatStandsStillDoesNotMakeThemEndless) {
  ManualClock clock;
  Timers timers;
  int steps = 0;
  Slices slices(clock, timers, [&] { return ++steps > 0; });
  slices.Run();
  EXPECT_LT(steps, 1000);
}

}  // namespace
}  // namespace cairn::master
