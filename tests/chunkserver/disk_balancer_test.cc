#include "chunkserver/disks/disk_balancer.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>

#include "tests/chunkserver/data_node.h"

namespace cairn::chunkserver {
namespace {

class DiskBalancerTest : public testing::Test {
 protected:
  // Each disk has room for 2,000.
  void Store(const std::vector<uint64_t>& counts) {
    const auto data = Pattern(kBlockBytes, 1);
    std::vector<Disk> disks;
    uint64_t id = 0;
    for (const uint64_t count : counts) {
      auto store = std::make_unique<MemoryStore>();
      store->SetFree(uint64_t{2000} * kBlockBytes);
      replication::ReplicaInfo info;
      for (uint64_t i = 0; i < count; ++i)
        ASSERT_TRUE(
            store->Mutate(WriteRequest(ChunkId(++id), {Epoch(5), 1}, Stamp{}, 0, data), data, &info).ok());
      ASSERT_TRUE(store->Flush().ok());
      stores_.push_back(store.get());
      disks.emplace_back().store = std::move(store);
    }
    disks_ = *DiskSet::Make(std::move(disks));
    balancer_.emplace(disks_.get(), 0, SystemClock::Get());
    proto::DiskBalanceOrder order;
    order.set_number(1);
    order.set_threshold_percent(2.5);  // it aims at 40 replicas from the mean
    balancer_->SetOrder(order);
  }
  double MovesUntilBalanced() {
    for (int i = 0; i < 100; ++i) balancer_->Step();
    const proto::DiskMoves report = balancer_->TakeReport();
    EXPECT_EQ(report.balanced_number(), 1U);
    return static_cast<double>(report.balanced_chunks());
  }

  std::vector<MemoryStore*> stores_;
  std::unique_ptr<DiskSet> disks_;
  std::optional<DiskBalancer> balancer_;
};

TEST_F(DiskBalancerTest, OnlyWhatIsNeededMovesAndSharesItsSyncs) {
  Store({1000, 530, 470, 0});
  EXPECT_NEAR(MovesUntilBalanced(), 460, 2);
  EXPECT_EQ(stores_[1]->Usage().chunks, 530U);
  EXPECT_LT(stores_[3]->flushes(), 100);
}

TEST_F(DiskBalancerTest, ADeleteDuringTheRunEndsItEarly) {
  Store({1500, 0});
  balancer_->Step();
  const uint64_t moved = stores_[1]->Usage().chunks;
  for (const ChunkId chunk : disks_->ChunksOn(0, 1500 - 2 * moved, {}))
    ASSERT_TRUE(disks_->Erase(chunk, Epoch(9), false).ok());
  EXPECT_EQ(MovesUntilBalanced(), static_cast<double>(moved));
}

TEST_F(DiskBalancerTest, AllDisksGiveAtOnceAndDoNotOverfillTheNewOne) {
  Store({400, 400, 400, 0});
  std::atomic<int> reading{0};
  std::atomic<bool> alone{false};
  for (MemoryStore* store : stores_) {
    store->on_read = [&] {
      ++reading;
      for (int i = 0; i < 10'000 && reading < 3; ++i)
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
      if (reading < 3) alone = true;
    };
  }
  EXPECT_NEAR(MovesUntilBalanced(), 260, 2);
  EXPECT_FALSE(alone);
}

TEST_F(DiskBalancerTest, MovesFromAllDisksTogetherLeaveTheTrashItsMargin) {
  Store({1000, 1000, 0});
  MoveTargets& targets = disks_->move_targets();
  targets.SetTrashMargin(uint64_t{3900} * kBlockBytes);
  const auto claim = [&](MovePurpose purpose) {
    return targets.Claim(uint64_t{60} * kBlockBytes, [](uint32_t) { return true; }, purpose).has_value();
  };
  EXPECT_TRUE(claim(MovePurpose::kBackground));
  EXPECT_FALSE(claim(MovePurpose::kBackground));
  EXPECT_TRUE(claim(MovePurpose::kWrite));
}

}  // namespace
}  // namespace cairn::chunkserver
