// The trash and maintenances last as long as promised, whatever the master's wall clock does.
#include <gtest/gtest.h>

#include "master/control/server_keeper.h"
#include "master/state/fsck.h"
#include "master/state/trash.h"
#include "tests/master/fakes.h"

namespace cairn::master {
namespace {

constexpr int64_t kYearSeconds = int64_t{365} * 86400;

struct JumpingClock final : Clock {
  int64_t NowNanos() const override { return seconds * kNanosPerSecond; }
  int64_t WallNanos() const override { return (seconds + wall_offset_seconds) * kNanosPerSecond; }
  int64_t seconds = 1;
  int64_t wall_offset_seconds = 1'700'000'000;
};

class ClockJumpTest : public testing::TestWithParam<int64_t> {
 protected:
  void SetUp() override {
    Restart();
    proto::LogCommand command;
    command.mutable_set_policy()->set_inode(kRootInode.value());
    command.mutable_set_policy()->mutable_policy()->set_trash_seconds(600);
    ASSERT_TRUE(core_->Apply(command).ok());
  }
  void Restart() {
    core_.reset();
    core_ = std::make_unique<TestMaster>(Harness::DefaultOptions(), store_.get(), &clock_);
    ASSERT_TRUE(core_->Start().ok());
  }
  void Pass(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      ++clock_.seconds;
      ASSERT_TRUE(core_->RunOnce(0).ok());
      core_->log().PublishDurable(core_->committed_index());
    }
  }
  void Delete(int entries) {
    for (int i = 0; i < entries; ++i) {
      proto::LogCommand command;
      command.set_new_inode(core_->ids().NextInode().value());
      command.mutable_mkdir()->set_parent(kRootInode.value());
      command.mutable_mkdir()->set_name("d");
      ASSERT_TRUE(core_->Apply(command).ok());
      command.mutable_rmdir()->set_parent(kRootInode.value());
      command.mutable_rmdir()->set_name("d");
      ASSERT_TRUE(core_->Apply(command).ok());
    }
  }
  uint64_t KeptAfter(int seconds) {
    Pass(seconds);
    return TrashUseOf(core_->txn()).inodes;
  }
  proto::StatusResponse Shown() {
    proto::StatusResponse status;
    core_->parts().status_admin.FillStatus(&status);
    return status;
  }

  JumpingClock clock_;
  std::unique_ptr<MetaStore> store_ = NewMemoryStore(Uuid{7, 7});
  std::unique_ptr<TestMaster> core_;
};

TEST_P(ClockJumpTest, TheTrashKeepsItsTimeWhileTheMasterRuns) {
  Delete(1);
  Pass(100);
  EXPECT_FALSE(Shown().clock_jumped());
  clock_.wall_offset_seconds += GetParam();
  Pass(100);
  EXPECT_TRUE(Shown().clock_jumped());
  Delete(1);
  EXPECT_EQ(KeptAfter(398), 2u);
  EXPECT_EQ(KeptAfter(4), 1u);
  clock_.wall_offset_seconds -= GetParam();
  EXPECT_EQ(KeptAfter(196), 1u);
  EXPECT_EQ(KeptAfter(4), 0u);
}

TEST_P(ClockJumpTest, TheTrashKeepsItsTimeAcrossARestart) {
  Delete(1);
  Pass(300);
  clock_.wall_offset_seconds += GetParam();
  Restart();
  EXPECT_EQ(KeptAfter(298), 1u);
  EXPECT_EQ(KeptAfter(35), 0u) << "the clock is recorded every 30 s";
}

TEST_P(ClockJumpTest, ASweepSurvivesDeletesARestartAndAnotherJump) {
  Delete(1600);
  clock_.wall_offset_seconds += GetParam();
  Pass(1);
  Delete(1);
  Pass(1);
  Restart();
  clock_.wall_offset_seconds -= 3 * GetParam();
  EXPECT_EQ(KeptAfter(595), 1601u);
  const auto checked = CheckPage(*store_->Snapshot(), kRootInode, "", 100'000);
  ASSERT_TRUE(checked.ok());
  EXPECT_EQ(checked->problems_size(), 0);
  EXPECT_EQ(KeptAfter(10), 0u);
}

TEST_P(ClockJumpTest, AMaintenanceKeepsItsTime) {
  proto::LogCommand command;
  command.mutable_register_server()->set_server(1);
  command.mutable_register_server()->set_server_uuid(Uuid{1, 1}.ToString());
  ASSERT_TRUE(core_->Apply(command).ok());
  Pass(1);
  Restart();
  const int64_t until_ns = core_->wall() + 100 * kNanosPerSecond;
  ASSERT_TRUE(
      core_->server_keeper().SetMode(ServerId(1), proto::SERVER_IN_SERVICE, until_ns, "", "", 0).ok());
  clock_.wall_offset_seconds += GetParam();
  Pass(98);
  EXPECT_EQ(Shown().servers(0).mode(), "maintenance");
  Pass(4);
  EXPECT_EQ(Shown().servers(0).mode(), "in service");
}

INSTANTIATE_TEST_SUITE_P(ForwardAndBack, ClockJumpTest, testing::Values(kYearSeconds, -kYearSeconds));

}  // namespace
}  // namespace cairn::master
