#include <gtest/gtest.h>

#include <set>

#include "master/runtime/fair_queue.h"
#include "master/runtime/inode_queue.h"

namespace cairn::master {
namespace {

TEST(InodeQueueTest, AWaiterIsWokenOncePerWait) {
  const InodeId inode(7);
  InodeQueue queue;
  for (OperationId op = 1; op <= 3; ++op) queue.Wait(inode, op);
  queue.StopWaiting(3);
  EXPECT_EQ(queue.TakeSleepers(inode), (std::set<OperationId>{1, 2}));
  EXPECT_TRUE(queue.TakeSleepers(inode).empty());
  EXPECT_TRUE(queue.HasOlderWaiter(inode, 2));
  queue.StopWaiting(1);
  queue.Wait(inode, 1);
  EXPECT_EQ(queue.TakeSleepers(inode), std::set<OperationId>{1});
}

TEST(FairQueueTest, RoundsDoNotGrowWithTheirOwnCommits) {
  ManualClock clock;
  FairQueue queue(clock, [](const SessionChannel*) { return uint64_t{1}; });
  for (int i = 0; i < 1000; ++i) {
    Event event = SessionClosedEvent{};
    ASSERT_TRUE(queue.Take(event));
  }
  for (int64_t round_ns = 0; !queue.empty();) {
    const int64_t begin_ns = clock.NowNanos();
    queue.Run(/*commit_ns=*/round_ns / 2, [&](Event&) { clock.Advance(kNanosPerMilli); });
    round_ns = clock.NowNanos() - begin_ns;
    ASSERT_LE(round_ns, 10 * kNanosPerMilli);
  }
}

}  // namespace
}  // namespace cairn::master
