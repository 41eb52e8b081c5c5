#include "chunkserver/disks/copy_pace.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

namespace cairn::chunkserver {
namespace {

constexpr int64_t kMs = kNanosPerMilli;

struct Load {
  CopyUrgency urgency = CopyUrgency::kBackground;
  int64_t client_ms = 5;                 // between requests; 0: there are none
  int64_t link_ms = 0;                   // for a piece
  std::vector<int64_t> disk_ms = {10};   // likewise; each disk has one copy
  std::vector<int64_t> kept_percent = {};  // by the clients of each disk while it copies; empty: they read and write nothing
};
struct Shares {
  double link = 0;
  std::vector<double> disks;
};

// Of the time, in which copies use them.
Shares SharesOf(const Load& load) {
  constexpr int64_t kEndMs = 100'000;
  struct Copy {
    CopyPace::Piece piece;
    int64_t arrives_ms = -1, ends_ms = -1;
  };
  CopyPace pace;
  std::vector<Copy> copies(load.disk_ms.size());
  Shares shares{.disks = std::vector<double>(copies.size())};
  for (int64_t ms = 0, link_free_ms = 0; ms < kEndMs; ++ms) {
    if (load.client_ms != 0 && ms % load.client_ms == 0) pace.ClientServed(ms * kMs);
    for (size_t disk = 0; disk < copies.size(); ++disk) {
      Copy& copy = copies[disk];
      if (!load.kept_percent.empty() && (ms > copy.ends_ms || ms * 37 % 100 < load.kept_percent[disk]))
        pace.CountTraffic(static_cast<uint32_t>(disk), 0);
      if (ms == copy.arrives_ms) pace.Arrived(copy.piece, ms * kMs);
      if (ms == copy.ends_ms) pace.Ended(copy.piece, ms * kMs);
      if (ms < copy.ends_ms || pace.Begin(load.urgency, static_cast<int>(disk), ms * kMs, &copy.piece) != 0) continue;
      copy.arrives_ms = link_free_ms = std::max(link_free_ms, ms) + load.link_ms;
      copy.ends_ms = copy.arrives_ms + load.disk_ms[disk];
      shares.link += static_cast<double>(load.link_ms) / kEndMs;
      shares.disks[disk] += static_cast<double>(load.disk_ms[disk]) / kEndMs;
    }
  }
  return shares;
}

TEST(CopyPaceTest, WithoutClientsCopiesAreNotHeldUp) { EXPECT_GT(SharesOf({.client_ms = 0}).disks[0], 0.99); }

TEST(CopyPaceTest, BesideClientsAQuarterIsLeftAndAHalfForLastCopies) {
  EXPECT_NEAR(SharesOf({}).disks[0], 0.25, 0.02);
  EXPECT_NEAR(SharesOf({.urgency = CopyUrgency::kLastCopy}).disks[0], 0.5, 0.02);
  EXPECT_GT(SharesOf({.urgency = CopyUrgency::kSomebodyWaits}).disks[0], 0.99);
}

TEST(CopyPaceTest, CopiesTakeWhatLeavesClientsThreeQuartersOfTheirSpeed) {
  EXPECT_NEAR(SharesOf({.link_ms = 1, .disk_ms = {30}, .kept_percent = {0}}).disks[0], 0.25, 0.03);
  EXPECT_NEAR(SharesOf({.link_ms = 1, .disk_ms = {30}, .kept_percent = {50}}).disks[0], 0.5, 0.05);
  EXPECT_NEAR(SharesOf({.link_ms = 1, .disk_ms = {30}, .kept_percent = {95}}).disks[0], 0.77, 0.05);
}

TEST(CopyPaceTest, ClientsThatDoWellOnOtherDisksDoNotHideThoseThatSuffer) {
  const Shares shares = SharesOf({.link_ms = 1, .disk_ms = {30, 30, 30, 30}, .kept_percent = {0, 100, 100, 100}});
  EXPECT_LT(shares.disks[0], 0.28);
  EXPECT_GT(shares.disks[1], 0.65);
}

TEST(CopyPaceTest, AFewRequestsCostCopiesLittle) { EXPECT_GT(SharesOf({.client_ms = 500}).disks[0], 0.85); }

TEST(CopyPaceTest, EachOfTwelveDisksGivesAQuarterAndASlowOneHoldsUpNoOther) {
  Load load{.disk_ms = std::vector<int64_t>(12, 10)};
  load.disk_ms[0] = 480;
  for (const double share : SharesOf(load).disks) EXPECT_NEAR(share, 0.25, 0.03);
}

TEST(CopyPaceTest, TwelveDisksTogetherTakeAQuarterOfASlowLink) {
  EXPECT_NEAR(SharesOf({.link_ms = 20, .disk_ms = std::vector<int64_t>(12, 5)}).link, 0.25, 0.02);
}

TEST(CopyPaceTest, APieceThatTookVeryLongIsNotFollowedByAnEndlessRest) {
  CopyPace pace;
  CopyPace::Piece piece;
  EXPECT_EQ(pace.Begin(CopyUrgency::kBackground, 0, 0, &piece), 0);
  const int64_t end = 30 * kNanosPerSecond;
  pace.Arrived(piece, end);
  pace.Ended(piece, end);
  pace.ClientServed(end + CopyPace::kLongestRestNanos);
  EXPECT_EQ(pace.Begin(CopyUrgency::kBackground, 0, end + CopyPace::kLongestRestNanos, &piece), 0);
}

}  // namespace
}  // namespace cairn::chunkserver
