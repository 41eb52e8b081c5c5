#include "client/write/shared_window.h"

#include <gtest/gtest.h>

namespace cairn::client {
namespace {

constexpr uint64_t kMiB = 1 << 20;

class SharedWindowTest : public ::testing::Test {
 protected:
  // Three seconds at a steady rate, of which the file of own_ has one part in `files`.
  SharedWindow::Share Run(uint64_t bytes_per_second, uint64_t files) {
    for (int i = 0; i < 3000; ++i) {
      now_ += kNanosPerMilli;
      window_.OnConfirmed(bytes_per_second / 1000, now_);
      own_.Add(bytes_per_second / 1000 / files, now_);
    }
    return window_.ShareOf(own_, true, now_);
  }

  SharedWindow window_{128 * kMiB};
  RecentBytes own_;
  int64_t now_ = kNanosPerSecond;
};

TEST_F(SharedWindowTest, FilesShareAQuarterOfASecondAndBufferASecond) {
  window_.AddSenders(10);
  const SharedWindow::Share share = Run(40'000'000, 10);
  EXPECT_NEAR(static_cast<double>(share.window_bytes), 1e6, 2e4);
  EXPECT_NEAR(static_cast<double>(share.dirty_bytes), 4e6, 8e4);
  EXPECT_EQ(share.mutation_bytes, 256u << 10);
}

TEST_F(SharedWindowTest, ItFollowsALinkThatSlowsDownButLeavesEachFileOneMutation) {
  window_.AddSenders(32);
  EXPECT_EQ(Run(1'000'000'000, 32).dirty_bytes, 2 * kMiB) << "half of the budget in all";
  const SharedWindow::Share slow = Run(2'500'000, 32);
  EXPECT_EQ(slow.window_bytes, 64u << 10);
  EXPECT_EQ(slow.mutation_bytes, 64u << 10);
}

TEST_F(SharedWindowTest, StalledFilesDoNotThrottleOneThatMoves) {
  window_.AddSenders(16);
  EXPECT_GE(Run(24'000'000, 1).window_bytes, 2'900'000u);
}

TEST_F(SharedWindowTest, AnOldMeasurementIsForgotten) {
  Run(1'000'000'000, 1);
  EXPECT_EQ(window_.ShareOf(own_, false, now_ + 5 * kNanosPerSecond).window_bytes, kMiB);
}

}  // namespace
}  // namespace cairn::client
