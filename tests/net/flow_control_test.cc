// Progress, rates and windows, with times supplied by the tests.
#include <gtest/gtest.h>

#include <deque>
#include <random>
#include <utility>
#include <vector>

#include "common/net/progress_log.h"
#include "common/net/rate_window.h"
#include "common/net/send_meter.h"
#include "common/net/transfer_window.h"

namespace cairn::net {
namespace {

constexpr uint64_t kPiece = 1 << 20;

TEST(ProgressLog, ProgressCountsForLaterRequestsAndNeverForEarlierOnes) {
  std::mt19937 random(1);
  ProgressLog log;
  std::vector<int64_t> expected(50);  // by the second in which the request was made
  for (int64_t now = 1; now < 500; ++now) {
    const auto second = static_cast<int64_t>(random() % expected.size());
    log.Note(second * kNanosPerSecond, now);
    std::fill(expected.begin() + second, expected.end(), now);
    for (size_t i = 0; i < expected.size(); ++i)
      ASSERT_EQ(log.Latest(static_cast<int64_t>(i) * kNanosPerSecond), expected[i]);
  }
}

TEST(SendMeter, NamesTheEarliestAcknowledgedRequest) {
  SendMeter meter;
  meter.OnQueued(1000, 7);
  meter.OnQueued(1000, 8);
  EXPECT_EQ(meter.Sample(2000), std::nullopt);
  EXPECT_EQ(meter.Sample(1500), 7);
  EXPECT_EQ(meter.Sample(1000), 7);
  EXPECT_EQ(meter.Sample(0), 8);
}

TEST(RateWindow, FollowsALinkThatChangesItsRate) {
  RateWindow window;
  std::deque<RateWindow::Start> in_flight;
  int64_t now = 0;
  for (const int64_t pieces_per_second : {60, 2, 200, 12, 5000}) {
    for (int i = 0; i < 500; ++i) {
      while (in_flight.size() * kPiece <= window.bytes()) in_flight.push_back(window.Begin(now));
      now += kNanosPerSecond / pieces_per_second;
      window.OnDelivered(in_flight.front(), kPiece, now);
      in_flight.pop_front();
    }
    EXPECT_NEAR(static_cast<double>(window.bytes()) / kPiece,
                std::clamp(static_cast<double>(pieces_per_second) / 4, 1.0, 64.0), 0.1);
  }
}

TEST(RateWindow, DoesNotGrowWhileItIsUnused) {
  RateWindow window;
  for (int64_t now = 0; now < 100; ++now) window.OnDelivered(window.Begin(now), kPiece, now + 1);
  EXPECT_EQ(window.bytes(), 2 * kPiece);
}

class FullWindowTest : public testing::Test {
 protected:
  ManualClock clock_;
  TransferWindow window_;
  TransferWindow::Slot transfer_ = window_.Begin(ServerId{1}, 2 * kPiece, clock_.NowNanos());
  int sleeps_ = 0;
  TransferWindow::Waiting waiting_{.clock = clock_,
                                   .progress = [this](ServerId, int64_t) { return clock_.NowNanos(); },
                                   .cancelled = [this] { return ++sleeps_ == 100; },
                                   .sleep = [this](CondVar&, Mutex&, int64_t ns) { clock_.Advance(ns); }};
};

TEST_F(FullWindowTest, AdmitsNobodyWhileTheLinkIsBusy) {
  EXPECT_EQ(window_.TryAdmit(kPiece, clock_.NowNanos()), nullptr);
  EXPECT_EQ(window_.Admit(kPiece, waiting_), nullptr);
  transfer_.reset();
  EXPECT_TRUE(window_.HasRoom());
}

TEST_F(FullWindowTest, AFrozenServerKeepsNobodyOut) {
  waiting_.progress = [](ServerId, int64_t) { return 0; };
  EXPECT_NE(window_.Admit(kPiece, waiting_), nullptr);
  EXPECT_EQ(sleeps_, 2);
  transfer_->Delivered(clock_.NowNanos());
  EXPECT_TRUE(window_.HasRoom());
}

TEST_F(FullWindowTest, NobodyOvertakesTheLine) {
  waiting_.cancelled = [this] {
    transfer_.reset();
    EXPECT_FALSE(window_.HasRoom());
    EXPECT_EQ(window_.TryAdmit(kPiece, clock_.NowNanos()), nullptr);
    return false;
  };
  EXPECT_NE(window_.Admit(kPiece, waiting_), nullptr);
  EXPECT_EQ(transfer_, nullptr);
}

}  // namespace
}  // namespace cairn::net
