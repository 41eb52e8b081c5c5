#include "common/rate_limiter.h"

#include <gtest/gtest.h>

#include <chrono>
#include <future>

#include "common/periodic_threads.h"

namespace cairn {
namespace {

TEST(RateLimiterTest, SlotsFollowOneAnother) {
  const ManualClock clock(0);
  RateLimiter limiter(1000, &clock);
  EXPECT_EQ(limiter.Reserve(500).begin_ns, 0);
  const RateLimiter::Slot second = limiter.Reserve(1500);
  EXPECT_EQ(second.begin_ns, 500 * kNanosPerMilli);
  EXPECT_EQ(second.end_ns, 2 * kNanosPerSecond);
}

TEST(RateLimiterTest, IdleTimeEarnsNoMoreThanTheCredit) {
  for (const int64_t credit_ns : {int64_t{0}, 100 * kNanosPerMilli}) {
    ManualClock clock;
    RateLimiter limiter(1000, &clock, credit_ns);
    EXPECT_EQ(limiter.Reserve(1).begin_ns, clock.NowNanos()) << "it starts without credit";
    clock.Advance(60 * kNanosPerSecond);
    EXPECT_EQ(limiter.Reserve(1).begin_ns, clock.NowNanos() - credit_ns);
  }
}

TEST(RateLimiterTest, ATerabyteDoesNotOverflow) {
  const ManualClock clock(0);
  EXPECT_EQ(RateLimiter(1 << 30, &clock).Reserve(uint64_t{1} << 40).end_ns, 1024 * kNanosPerSecond);
}

TEST(RateLimiterTest, WhatWasTakenIsPaidForBeforeTheNext) {
  const ManualClock clock;
  RateLimiter limiter(1000, &clock);
  const auto began = std::chrono::steady_clock::now();
  EXPECT_TRUE(limiter.Take(20));
  EXPECT_TRUE(limiter.Take(1));
  EXPECT_GE(std::chrono::steady_clock::now() - began, std::chrono::milliseconds(20));
}

TEST(RateLimiterTest, StopEndsPresentAndFutureWaits) {
  const ManualClock clock;
  RateLimiter limiter(1, &clock);
  EXPECT_TRUE(limiter.Take(3600));
  auto taken = std::async(std::launch::async, [&] { return limiter.Take(1); });
  EXPECT_EQ(taken.wait_for(std::chrono::milliseconds(20)), std::future_status::timeout);
  limiter.Stop();
  EXPECT_FALSE(taken.get());
  EXPECT_FALSE(limiter.Take(1));
}

TEST(RateLimiterTest, WithoutALimitNobodyWaits) {
  const ManualClock clock;
  RateLimiter limiter(0, &clock);
  EXPECT_TRUE(limiter.Take(UINT32_MAX));
  EXPECT_EQ(limiter.Reserve(UINT32_MAX).end_ns, clock.NowNanos());
}

TEST(PeriodicThreadsTest, DestructionWakesAndJoinsEveryThread) {
  std::atomic<int> woken{0};
  {
    PeriodicThreads threads;
    const auto loop = [&] {
      if (!threads.Sleep(10 * kNanosPerSecond) && threads.stopping()) ++woken;
    };
    threads.Start(loop);
    threads.StartIfPossible(loop);
    EXPECT_TRUE(threads.Sleep(kNanosPerMilli));
  }
  EXPECT_EQ(woken, 2);
}

}  // namespace
}  // namespace cairn
