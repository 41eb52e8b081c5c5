// A crash costs nothing while the file system stays mounted, and counts as a loss of power otherwise.
#include <sched.h>

#include <functional>
#include <thread>

#include "chunkserver/store/disk_files.h"
#include "tests/store/loop_disk.h"
#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

class RemountTest : public StoreFixture, public testing::WithParamInterface<std::string> {
 protected:
  void SetUp() override {
    if (!disk_.mounted()) GTEST_SKIP() << LoopDisk::kWhySkipped;
    directory_ = disk_.path() + "/data";
    OpenStore();
    ASSERT_TRUE(Write(ChunkId{1}, 0, Pattern(100, 1)).ok());
  }
  void TearDown() override { store_.reset(); }

  // Leaves STATE as it is while the store runs.
  void Crash(const std::function<void(DiskState*)>& change = [](DiskState*) {}) {
    Result<DiskState> state = ReadState(directory_);
    ASSERT_TRUE(state.ok());
    store_.reset();
    change(&*state);
    ASSERT_TRUE(WriteState(directory_, *state, &env_).ok());
  }
  // The same device, and most likely the same mount id.
  void Remount() { ASSERT_TRUE(disk_.Run(R"(umount "$d" && mount -o loop "$d.image" "$d")")); }
  bool StartsWithLoss() {
    OpenStore();
    return store_->lost_writes();
  }

  LoopDisk disk_{root_ + "/mount", GetParam(), 300};
};

TEST_P(RemountTest, OnlyACrashFollowedByANewMountIsALoss) {
  Crash();
  ASSERT_TRUE(disk_.Run(R"(mount -o remount,noatime "$d")"));
  EXPECT_FALSE(StartsWithLoss());
  store_.reset();
  Remount();
  EXPECT_FALSE(StartsWithLoss());
  Crash();
  Remount();
  EXPECT_TRUE(StartsWithLoss());
  ASSERT_TRUE(store_->SetEpochFloor(Epoch{20}).ok());
  Crash();
  EXPECT_FALSE(StartsWithLoss());
}

TEST_P(RemountTest, ASandboxIsNoNewMount) {
  Crash();
  bool lost = true;
  std::thread([&] {  // whose namespace ends with it
    ASSERT_EQ(unshare(CLONE_NEWNS), 0);
    ASSERT_TRUE(disk_.Run(R"(mount --make-rprivate / && mount --mkdir --bind "$d/data" "$d.inside" &&
                             umount "$d")"));
    directory_ = disk_.path() + ".inside";
    lost = StartsWithLoss();
    store_.reset();
  })
      .join();
  EXPECT_FALSE(lost);
}

TEST_P(RemountTest, WithoutSysfsANewMountIsStillALoss) {
  bool lost = false;
  store_.reset();
  std::thread([&] {
    ASSERT_EQ(unshare(CLONE_NEWNS), 0);
    ASSERT_TRUE(disk_.Run("mount --make-rprivate / && mount -t tmpfs hidden /sys/fs"));
    EXPECT_FALSE(StartsWithLoss());
    Crash();
    Remount();
    lost = StartsWithLoss();
    store_.reset();
  }).join();
  EXPECT_TRUE(lost);
}

TEST_P(RemountTest, ACloseAfterTheFileSystemShutDownIsNotClean) {
  if (!disk_.Run(R"(xfs_io -x -c shutdown "$d")"))
    GTEST_SKIP() << "needs xfs_io and a driver that shuts down";
  store_.reset();
  Remount();
  EXPECT_TRUE(StartsWithLoss());
}

TEST_P(RemountTest, TheBootIdDecidesIfTheMountWasNotRecorded) {
  Crash([](DiskState* state) { state->mount.clear(); });
  EXPECT_FALSE(StartsWithLoss());
  Crash();
  Remount();
  EXPECT_TRUE(StartsWithLoss());
}

TEST_P(RemountTest, DistrustIsNoLossAndHidesNone) {
  ASSERT_TRUE(store_->SetAmnesic().ok());
  Crash();
  EXPECT_FALSE(StartsWithLoss());
  EXPECT_TRUE(store_->amnesic());
  Crash();
  Remount();
  EXPECT_TRUE(StartsWithLoss());
  ASSERT_TRUE(store_->SetAmnesic().ok());
  store_.reset();
  EXPECT_TRUE(StartsWithLoss());
}

INSTANTIATE_TEST_SUITE_P(FileSystems, RemountTest, testing::Values("ext4", "xfs", "btrfs"),
                         [](const auto& each) { return each.param; });

}  // namespace
}  // namespace cairn::chunkserver
