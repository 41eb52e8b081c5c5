#include "common/backoff.h"

#include <gtest/gtest.h>

#include <chrono>

namespace cairn {
namespace {

TEST(BackoffTest, PausesDoubleUpToTheLongest) {
  constexpr Backoff kBackoff{50, 401};
  int pause = 0;
  uint64_t earlier = 0;
  for (const int expected : {50, 100, 200, 400, 401, 401}) {
    pause = kBackoff.Next(pause);
    EXPECT_EQ(pause, expected);
    EXPECT_EQ(kBackoff.After(earlier++), expected);
  }
}

TEST(BackoffTest, NoNumberOfFailuresOverflows) {
  constexpr Backoff<int64_t> kBackoff{1, INT64_MAX};
  EXPECT_EQ(kBackoff.After(62), int64_t{1} << 62);
  EXPECT_EQ(kBackoff.After(63), INT64_MAX);
  EXPECT_EQ(kBackoff.After(UINT64_MAX), INT64_MAX);
}

TEST(BackoffTest, TheLongestPauseAlsoBoundsTheFirst) { EXPECT_EQ((Backoff{50, 10}.Next(0)), 10); }

TEST(BackoffTest, AFirstPauseOfZeroNeverGrows) { EXPECT_EQ((Backoff{0, 10}.After(UINT64_MAX)), 0); }

TEST(BackoffTest, DurationsKeepTheirUnit) {
  using std::chrono::milliseconds;
  constexpr Backoff<milliseconds> kBackoff{milliseconds(300), std::chrono::seconds(1)};
  EXPECT_EQ(kBackoff.After(1), milliseconds(600));
  EXPECT_EQ(kBackoff.After(2), milliseconds(1000));
}

}  // namespace
}  // namespace cairn
