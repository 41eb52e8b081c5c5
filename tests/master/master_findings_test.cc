#include "master/health/master_findings.h"

#include <gtest/gtest.h>

#include <string>

namespace cairn::master {
namespace {

class MasterFindingsTest : public testing::Test {
 protected:
  MasterFindingsTest() {
    group_.set_leader("m1");
    group_.add_masters()->set_role("leader");
    group_.add_masters()->set_role("standby");
    third_->set_role("standby");
    member_->set_role("leader");
    group_.mutable_etcd()->set_quorum(true);
    group_.mutable_etcd()->set_quota_bytes(1000);
  }

  proto::StatusResponse Judged(const std::string& health = "healthy") {
    proto::StatusResponse status;
    status.set_health(health);
    JudgeMasterGroup(&group_);
    AddMasterGroup(group_, &status);
    return status;
  }

  void ExpectOnlyWarning(const std::string& text) {
    const proto::StatusResponse status = Judged();
    EXPECT_EQ(status.health(), "healthy");
    ASSERT_EQ(status.warnings_size(), 1);
    EXPECT_NE(status.warnings(0).find(text), std::string::npos) << status.warnings(0);
  }

  proto::MasterGroupStatus group_;
  proto::MasterStatus* third_ = group_.add_masters();
  proto::EtcdMemberStatus* member_ = group_.mutable_etcd()->add_members();
};

TEST_F(MasterFindingsTest, LagWarnsFromFiveSeconds) {
  third_->set_lag_ms(4'999);
  EXPECT_EQ(Judged().warnings_size(), 0);
  third_->set_lag_ms(5'000);
  ExpectOnlyWarning("behind");
}

TEST_F(MasterFindingsTest, EtcdWarnsFromFourFifthsOfItsQuota) {
  member_->set_database_bytes(799);
  EXPECT_EQ(Judged().warnings_size(), 0);
  member_->set_database_bytes(800);
  ExpectOnlyWarning("nearly full");
}

TEST_F(MasterFindingsTest, SeedingWarnsAndBeingBlockedDegrades) {
  third_->set_role("seeding");
  ExpectOnlyWarning("still copying the metadata");
  third_->set_role("blocked");
  EXPECT_EQ(Judged().health(), "degraded");
}

TEST_F(MasterFindingsTest, AnAlarmDegradesButHidesNoOutage) {
  member_->set_problem("NOSPACE");
  EXPECT_EQ(Judged().health(), "degraded");
  EXPECT_EQ(Judged("unavailable").health(), "unavailable");
}

TEST_F(MasterFindingsTest, BackupsOfAStandbyCount) {
  third_->set_backup_interval_seconds(60);
  third_->set_last_backup_unix_seconds(77);
  third_->set_backup_error("disk full");
  EXPECT_EQ(Judged().metadata().backup_interval_seconds(), 60u);
  EXPECT_EQ(Judged().metadata().last_backup_unix_seconds(), 77);
  ExpectOnlyWarning("disk full");
}

}  // namespace
}  // namespace cairn::master
