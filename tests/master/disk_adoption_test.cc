// Disks leave their server: into another one, or for good.
#include "tests/master/core_admin_fixture.h"

namespace cairn::master {
namespace {

class DiskAdoptionTest : public CoreAdminTest {
 protected:
  // Every chunk is on cs1 to cs3.
  void Fill(int files) {
    h_.next_options().repair_queue_capacity = 1200;
    h_.RestartMaster();
    h_.servers_use_digests = true;
    h_.on_register = [this](uint32_t index, proto::Register* request) {
      if (index != holder_) return;
      proto::DiskInfo* disk = request->add_disks();
      *disk = request->disks(0);
      disk->set_disk_uuid("moving");
      disk->set_path("/moving");
      disk->set_former_server(std::exchange(former_, 0));
    };
    StartServers(6);
    for (uint32_t i = 4; i <= 6; ++i) h_.StopServer(i);
    const auto client = h_.NewClient();
    client->Hello();
    for (int i = 0; i < files; ++i) h_.SealedFile(*client, std::to_string(i));
    for (uint32_t i = 4; i <= 6; ++i) h_.StartServer(i);
    AdvanceSeconds(5);
  }
  void MoveDiskTo(uint32_t server) {
    h_.StopServer(1);
    h_.StopServer(server);
    h_.replicas(server).all() = std::exchange(h_.replicas(1).all(), {});
    former_ = std::exchange(holder_, server);
    h_.StartServer(server);
  }
  size_t ChunksOn(uint32_t server) {
    return ChunksOfServer(h_.core().txn(), ServerId(server), {}, 10'000).size();
  }

  uint32_t holder_ = 1;
  uint32_t former_ = 0;
};

TEST_F(DiskAdoptionTest, MoreReplicasThanTheMasterCanRememberCountWithoutACopy) {
  Fill(4000);
  MoveDiskTo(4);
  AdvanceSeconds(60);
  EXPECT_EQ(ChunksOn(4), 4000U);
  EXPECT_EQ(h_.copied.size(), 0U);
}

TEST_F(DiskAdoptionTest, ANewLeaderGoesOnAndCopiesOnlyWhatDidNotArrive) {
  Fill(20);
  h_.replicas(1).all().erase(h_.replicas(1).all().begin());
  h_.servers_scan_forever = true;
  MoveDiskTo(4);
  h_.servers_scan_forever = false;
  h_.RestartMaster();
  for (uint32_t i = 2; i <= 6; ++i) h_.StartServer(i);
  AdvanceSeconds(90);
  EXPECT_EQ(ChunksOn(1), 0U);
  EXPECT_EQ(h_.copied.size(), 1U);
}

TEST_F(DiskAdoptionTest, TheFormerServerGetsAFloorWithoutTheDiskAndThenForgetsIt) {
  Fill(1);
  MoveDiskTo(4);
  EXPECT_NE(h_.StartServer(1).register_reply.epoch_floor(), 0U);
  AdvanceSeconds(3);
  EXPECT_EQ(h_.core().servers().Find(ServerId(1))->roster.size(), 1U);
}

TEST_F(DiskAdoptionTest, TheFormerServerGetsAFloorWithACloneOfTheDisk) {
  Fill(1);
  MoveDiskTo(4);
  holder_ = 1;
  EXPECT_NE(h_.StartServer(1).register_reply.epoch_floor(), 0U);
}

TEST_F(DiskAdoptionTest, TheRepairOfAForgottenDiskStaysSpread) {
  Fill(60);
  h_.StopServer(1);
  h_.replicas(1).all().clear();
  holder_ = 0;
  h_.servers_scan_forever = true;
  h_.StartServer(1);
  AdvanceSeconds(2);
  proto::ChangeDiskRequest forget;
  forget.set_action(proto::DISK_FORGET);
  forget.set_disk_uuid("moving");
  ASSERT_EQ(h_.core().parts().topology_admin.ChangeDisk(forget).status().code(), 0U);
  ASSERT_TRUE(h_.copied.empty());
  h_.servers_scan_forever = false;
  h_.server(1).Report();
  AdvanceSeconds(20);
  EXPECT_EQ(h_.copied.size(), 60U);
  for (uint32_t i = 1; i <= 6; ++i) EXPECT_LT(h_.replicas(i).syncs, 40U) << i;
}

}  // namespace
}  // namespace cairn::master
