#include "master/servers/usable_space.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <random>

#include "master/state/state_machine.h"

namespace cairn::master {
namespace {

class UsableSpaceTest : public testing::Test {
 protected:
  // A server with one disk that is half full.
  static ServerInfo& Add(ServerRegistry& servers, uint64_t free_bytes, const std::string& host = "") {
    const ServerId id(servers.known() + 1);
    proto::Register request;
    request.set_host_id(host.empty() ? ToString(id) : host);
    proto::DiskInfo* disk = request.add_disks();
    disk->set_file_system_id("fs");
    disk->set_free_bytes(free_bytes);
    disk->set_total_bytes(2 * free_bytes);
    servers.Accept(id, request, nullptr, 0);
    return *servers.Find(id);
  }
  uint64_t Free() const { return UsableSpace(servers_, policy_).free_bytes; }

  ServerRegistry servers_{ServerRegistry::Options()};
  proto::Policy policy_ = DefaultPolicy();
};

TEST_F(UsableSpaceTest, SmallServersBoundIt) {
  for (const uint64_t bytes : {200, 200, 4000}) Add(servers_, bytes);
  EXPECT_EQ(Free(), 200u);
  EXPECT_EQ(UsableSpace(servers_, policy_).total_bytes, 400u);
  policy_.set_replicas(2);
  EXPECT_EQ(Free(), 400u);
}

TEST_F(UsableSpaceTest, SmallFailureDomainsBoundIt) {
  for (const char* rack : {"a", "a", "a", "a", "b", "c"}) Add(servers_, 100).rack = rack;
  EXPECT_EQ(Free(), 200u);
  policy_.set_failure_domain("rack");
  EXPECT_EQ(Free(), 100u);
}

TEST_F(UsableSpaceTest, ASharedFileSystemCountsOnce) {
  Add(servers_, 300, "one");
  Add(servers_, 300, "one");
  Add(servers_, 9000);
  EXPECT_EQ(Free(), 150u);
  EXPECT_EQ(RoomForCopies(servers_, "", {ServerId(3)}), 300u);
  const std::set<ServerId> pair{ServerId(1), ServerId(2)};
  EXPECT_EQ(ServersSharingStorage(servers_), std::set<std::set<ServerId>>{pair});
}

TEST_F(UsableSpaceTest, ClonedMachinesCountEach) {
  for (const char* boot : {"a", "b", "c"}) Add(servers_, 300, "image").boot_id = boot;
  EXPECT_EQ(Free(), 300u);
}

TEST_F(UsableSpaceTest, OnlyDisksOfTheClassCount) {
  for (int i = 0; i < 3; ++i) Add(servers_, 100).disks[0].set_storage_class("ssd,fast");
  Add(servers_, 9000);
  policy_.set_storage_class("ssd");
  EXPECT_EQ(Free(), 100u);
  policy_.set_storage_class("sdd");
  EXPECT_EQ(Free(), 0u);
}

TEST_F(UsableSpaceTest, ServersThatAreAwayAddNothingButALostQuorumIsNotFull) {
  for (int i = 0; i < 3; ++i) Add(servers_, 100);
  Add(servers_, 9000).mode = proto::SERVER_DRAINING;
  Add(servers_, 9000).up = false;
  EXPECT_EQ(Free(), 100u);
  for (const uint32_t id : {1, 2}) servers_.Find(ServerId(id))->up = false;
  EXPECT_EQ(Free(), 150u);
}

TEST_F(UsableSpaceTest, AServerThatWentDownFullDoesNotMakeTheClusterFull) {
  for (int i = 0; i < 3; ++i) Add(servers_, 100);
  servers_.Find(ServerId(1))->disks[0].set_free_bytes(0);
  servers_.Find(ServerId(1))->up = false;
  EXPECT_EQ(Free(), 100u);
}

TEST_F(UsableSpaceTest, EqualsWhatFillingTheEmptiestServersAchieves) {
  for (uint32_t seed = 0; seed < 300; ++seed) {
    std::mt19937 random(seed);
    ServerRegistry servers{ServerRegistry::Options()};
    const auto replicas = static_cast<uint32_t>(2 + random() % 4);
    std::vector<uint64_t> free(replicas + random() % 5);
    for (uint64_t& bytes : free) {
      bytes = random() % 3 == 0 ? random() % 500 : random() % 40;
      Add(servers, bytes);
    }
    uint64_t placed = 0;
    for (;; ++placed) {
      std::ranges::sort(free, std::greater<>());
      if (free[replicas - 1] == 0) break;
      for (uint32_t i = 0; i < replicas; ++i) --free[i];
    }
    policy_.set_replicas(replicas);
    ASSERT_EQ(UsableSpace(servers, policy_).free_bytes, placed) << "seed " << seed;
  }
}

}  // namespace
}  // namespace cairn::master
