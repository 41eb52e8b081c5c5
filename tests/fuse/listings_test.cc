#include "fuse/listings.h"

#include <gtest/gtest.h>

#include <future>

namespace cairn::fuse {
namespace {

class ListingsTest : public testing::Test {
 protected:
  static constexpr InodeId kDirectory{5};
  static constexpr uint64_t kHandle = 6;
  static constexpr uint32_t kThread = 7;

  std::future<void> Drop() {
    return std::async(std::launch::async, [this] { listings_.AwaitTaken(kDirectory, [] {}); });
  }
  static bool Waits(const std::future<void>& drop) { return drop.wait_for(std::chrono::milliseconds(30)) == std::future_status::timeout; }

  Listings listings_{std::chrono::hours(1)};
};

TEST_F(ListingsTest, NamesAreDroppedAfterTheHandleWentOn) {
  ASSERT_TRUE(listings_.Begin(kDirectory, kHandle, /*thread=*/0, listings_.Moment()));
  const auto drop = Drop();
  listings_.HandleWentOn(kHandle + 1);
  listings_.ThreadWentOn(0);
  EXPECT_TRUE(Waits(drop));
  listings_.HandleWentOn(kHandle);
  drop.wait();
}

TEST_F(ListingsTest, OrAfterTheThreadDid) {
  ASSERT_TRUE(listings_.Begin(kDirectory, kHandle, kThread, listings_.Moment()));
  const auto drop = Drop();
  listings_.ThreadWentOn(kThread + 1);
  EXPECT_TRUE(Waits(drop));
  listings_.ThreadWentOn(kThread);
  drop.wait();
}

TEST_F(ListingsTest, ThoseOfOtherDirectoriesAreNotWaitedFor) {
  ASSERT_TRUE(listings_.Begin(InodeId(9), kHandle, kThread, listings_.Moment()));
  Drop().wait();
}

TEST_F(ListingsTest, OneThatWasMadeWhileNamesWereDroppedIsNotToBeKept) {
  const uint64_t moment = listings_.Moment();
  Drop().wait();
  EXPECT_FALSE(listings_.Begin(kDirectory, kHandle, kThread, moment));
  Drop().wait();
}

TEST(ListingsTimeTest, CountsFromTheAnswer) {
  Listings listings(std::chrono::milliseconds(1));
  const auto given = listings.Begin(InodeId(5), 6, 7, listings.Moment());
  std::promise<void> waits;
  const auto drop = std::async(std::launch::async, [&] { listings.AwaitTaken(InodeId(5), [&] { waits.set_value(); }); });
  EXPECT_EQ(drop.wait_for(std::chrono::milliseconds(30)), std::future_status::timeout);
  EXPECT_EQ(waits.get_future().wait_for(std::chrono::seconds(60)), std::future_status::ready);
  listings.Answered(*given);
  drop.wait();
}

}  // namespace
}  // namespace cairn::fuse
