// When a disk begins to give space back.
#include "chunkserver/disks/reclaimer.h"

#include <gtest/gtest.h>

namespace cairn::chunkserver {
namespace {

constexpr int64_t kSecond = kNanosPerSecond;
constexpr uint64_t kGiB = 1ull << 30;

StoreUsage DiskWith(uint64_t free_gib, uint64_t total_gib) {
  StoreUsage usage;
  usage.total_bytes = total_gib * kGiB;
  usage.free_bytes = free_gib * kGiB;
  usage.reserve_bytes = kGiB;
  return usage;
}

TEST(ReclaimPatienceTest, WaitsForClientsToPause) {
  ReclaimPatience patience({}, 0);
  EXPECT_FALSE(patience.MayBegin(5 * kSecond, 0, DiskWith(500, 1000)));
  EXPECT_FALSE(patience.MayBegin(10 * kSecond, 4 * kSecond, DiskWith(500, 1000)));
  EXPECT_TRUE(patience.MayBegin(15 * kSecond, 5 * kSecond, DiskWith(500, 1000)));
}

TEST(ReclaimPatienceTest, AServerThatIsNeverLeftAloneWaitsOnce) {
  ReclaimPatience patience({}, 0);
  for (int64_t s = 5; s < 1000; s += 5) ASSERT_EQ(patience.MayBegin(s * kSecond, 0, DiskWith(500, 1000)), s >= 300) << s;
  EXPECT_TRUE(patience.MayBegin(1000 * kSecond, 5 * kSecond, DiskWith(500, 1000)));
  EXPECT_FALSE(patience.MayBegin(1005 * kSecond, 0, DiskWith(500, 1000))) << "and again after a pause";
}

TEST(ReclaimPatienceTest, ADiskWithoutAmpleRoomDoesNotWait) {
  ReclaimPatience patience({}, 0);
  EXPECT_TRUE(patience.MayBegin(kSecond, 0, DiskWith(120, 1000))) << "less than an eighth";
  EXPECT_TRUE(patience.MayBegin(kSecond, 0, DiskWith(17, 20))) << "most of it, but soon filled";
  EXPECT_TRUE(patience.MayBegin(kSecond, 0, StoreUsage{})) << "not known";
}

TEST(ReclaimPatienceTest, CanBeSwitchedOff) {
  ReclaimPatience patience({.patience_ms = 0}, 0);
  EXPECT_TRUE(patience.MayBegin(0, 0, DiskWith(500, 1000)));
}

TEST(DefragmentPauseTest, KeepsToTheRateAndLeavesMostOfTheTimeToClients) {
  constexpr int64_t kStep = kSecond / 10;
  EXPECT_EQ(DefragmentPauseNanos({.defragment_bytes_per_second = 1 << 19}, 1 << 20, kStep, 60 * kSecond), 2 * kSecond - kStep);
  EXPECT_EQ(DefragmentPauseNanos({}, 1 << 20, kStep, 60 * kSecond), kStep);
  EXPECT_EQ(DefragmentPauseNanos({}, 1 << 20, kStep, 0), 9 * kStep);
}

}  // namespace
}  // namespace cairn::chunkserver
