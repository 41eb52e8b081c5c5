#include "client/io/laggards.h"

#include <gtest/gtest.h>

namespace cairn::client {
namespace {

constexpr ServerId kServer(3);
constexpr int64_t kSecond = kNanosPerSecond;
constexpr uint64_t kMiB = 1 << 20;
constexpr Laggards::Writer kCalm{.bytes_per_second = 10 * kMiB, .buffer_bytes = 16 * kMiB};
constexpr Laggards::Writer kBusy{.bytes_per_second = 200 * kMiB, .buffer_bytes = 16 * kMiB};

TEST(LaggardsTest, OneThatWasLeftOutMayKeepLessAndIsAskedBackAfterAWhile) {
  Laggards laggards;
  EXPECT_EQ(laggards.ShareOf(kServer, 64 * kMiB, 0), 64 * kMiB);
  EXPECT_TRUE(laggards.MayReturn(kServer, kBusy, 0)) << "it was not left out for being slow";
  laggards.LeftOut(kServer, 0);
  EXPECT_TRUE(laggards.Slow(kServer, 2 * kSecond - 1));
  EXPECT_EQ(laggards.ShareOf(kServer, 64 * kMiB, kSecond), 8 * kMiB);
  EXPECT_FALSE(laggards.MayReturn(kServer, kCalm, kSecond));
  EXPECT_FALSE(laggards.Slow(ServerId(1), kSecond)) << "the others are as they were";
  EXPECT_FALSE(laggards.Slow(kServer, 2 * kSecond));
  EXPECT_EQ(laggards.ShareOf(kServer, 64 * kMiB, 2 * kSecond), 64 * kMiB);
  EXPECT_TRUE(laggards.MayReturn(kServer, kCalm, 2 * kSecond));
}

TEST(LaggardsTest, OneThatIsSlowAgainStaysOutLongerUpToAMinute) {
  Laggards laggards;
  int64_t now = 0;
  for (const int64_t seconds : {2, 4, 8, 16, 32, 60, 60}) {
    laggards.LeftOut(kServer, now);
    laggards.LeftOut(kServer, now + kSecond);  // another chunk that it was in: does not count again
    EXPECT_FALSE(laggards.MayReturn(kServer, kCalm, now + seconds * kSecond - 1)) << seconds;
    now += seconds * kSecond;
    EXPECT_TRUE(laggards.MayReturn(kServer, kCalm, now)) << seconds;
    now += kSecond;  // it was good for a moment
  }
  now += 4 * 60 * kSecond;
  laggards.LeftOut(kServer, now);
  EXPECT_TRUE(laggards.MayReturn(kServer, kCalm, now + 2 * kSecond)) << "it was good for long";
}

TEST(LaggardsTest, AWriterThatWouldStopForItAsksOnlyOnceAMinute) {
  Laggards laggards;
  laggards.LeftOut(kServer, 0);
  EXPECT_FALSE(laggards.MayReturn(kServer, kBusy, 59 * kSecond));
  EXPECT_TRUE(laggards.MayReturn(kServer, kBusy, 60 * kSecond));
}

}  // namespace
}  // namespace cairn::client
