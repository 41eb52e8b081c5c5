#include "common/worker_pool.h"

#include <gtest/gtest.h>

#include <atomic>
#include <latch>

namespace cairn {
namespace {

TEST(OnDemandPoolTest, StartsAThreadForEachBlockedTaskUpToItsBound) {
  std::latch started(3);
  std::latch go(1);
  std::atomic<int> followers{0};
  WorkerPool pool("test", WorkerPool::OnDemand{3});
  for (int i = 0; i < 3; ++i) {
    EXPECT_TRUE(pool.Submit([&] {
      started.count_down();
      go.wait();
    }));
  }
  started.wait();
  // The inner task may arrive while the pool stops.
  EXPECT_TRUE(pool.Submit([&] { EXPECT_TRUE(pool.Submit([&] { ++followers; })); }));
  EXPECT_EQ(pool.queued(), 1U);
  go.count_down();
  pool.Stop();
  EXPECT_EQ(followers, 1);
}

}  // namespace
}  // namespace cairn
