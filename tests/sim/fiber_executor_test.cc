#include "tests/sim/service/fiber_executor.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

namespace cairn::sim::service {
namespace {

class FiberExecutorTest : public ::testing::Test {
 protected:
  void SetUp() override { world_.Start(kFirstClient); }
  void RunAll() {
    while (world_.RunOne()) continue;
  }

  World world_{1, /*trace=*/false};
  FiberExecutor fibers_{&world_, kFirstClient};
};

TEST_F(FiberExecutorTest, ANotificationWakesOnlyThoseWhoWaitForIt) {
  std::vector<int64_t> woken;
  fibers_.Start([&] {
    fibers_.Start([&] {
      fibers_.Wait(this, 500);
      woken.push_back(world_.now());
    });
    fibers_.Wait(&woken, 900);
    woken.push_back(world_.now());
  });
  fibers_.Run([&] { fibers_.Notify(&woken); });
  RunAll();
  ASSERT_EQ(woken.size(), 2u);
  EXPECT_LT(woken[0], 100);
  EXPECT_EQ(woken[1], 500);
}

TEST_F(FiberExecutorTest, APausedProcessOversleeps) {
  int64_t woken = 0;
  fibers_.Start([&] {
    fibers_.Wait(this, 10);
    woken = world_.now();
  });
  world_.Pause(kFirstClient, 300);
  RunAll();
  EXPECT_EQ(woken, 300);
}

TEST_F(FiberExecutorTest, StopUnwindsWorkThatWaitsOrHasNotBegun) {
  const auto owned = std::make_shared<int>(0);
  const auto work = [this, weak = std::weak_ptr(owned)] {
    const auto on_stack = weak.lock();
    while (!fibers_.stopped()) fibers_.Wait(this);
    ++*on_stack;
  };
  fibers_.Start(work);
  fibers_.Run(work);
  world_.Crash(kFirstClient);
  RunAll();
  EXPECT_EQ(*owned, 0);
  fibers_.Stop();
  EXPECT_EQ(*owned, 2);
  EXPECT_EQ(owned.use_count(), 1);
}

}  // namespace
}  // namespace cairn::sim::service
