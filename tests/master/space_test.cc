// The limits of drains, and when a server is short of space.
#include <gmock/gmock.h>

#include "master/repair/move_governor.h"
#include "master/servers/spare_room.h"
#include "tests/master/core_admin_fixture.h"

namespace cairn::master {
namespace {

class DrainPaceTest : public CoreAdminTest, public testing::WithParamInterface<uint64_t> {
 protected:
  // On the first three of five servers.
  void Store(int files) {
    StartServers(3);
    const auto client = h_.NewClient();
    client->Hello();
    for (int i = 0; i < files; ++i) h_.SealedFile(*client, std::to_string(i), GetParam());
    client->Goodbye();
    h_.StartServer(4);
    h_.StartServer(5);
    AdvanceSeconds(2);
  }
  Status Drain(uint32_t server, std::optional<uint64_t> rate, std::optional<std::string> window = {}) {
    proto::ChangeServerRequest request;
    request.set_action(proto::SERVER_DRAIN);
    request.set_server(server);
    if (rate) request.mutable_pace()->set_bytes_per_second(*rate);
    if (window) request.mutable_pace()->set_window(*window);
    std::string outcome;
    return h_.core().parts().server_admin.ApplyServerChange(request, Impact({server}), &outcome);
  }
  std::string WindowIn(int minutes) {
    const int minute = MinuteOfDay(h_.core().parts().time.wall()) + minutes;
    return fmt::format("{:02}:{:02}-{:02}:00", minute / 60 % 24, minute % 60, (minute / 60 + 2) % 24);
  }
};

TEST_P(DrainPaceTest, TheRateHoldsAlsoAfterARepeatedCommandAndAFailover) {
  Store(200);
  ASSERT_TRUE(Drain(1, 2 * GetParam()).ok());
  AdvanceSeconds(30);
  EXPECT_NEAR(200 - ListedOn(1), 60, 5);
  ASSERT_TRUE(Drain(1, {}).ok());
  h_.Settle();
  h_.RestartMaster();
  StartServers(5);
  AdvanceSeconds(30);
  EXPECT_NEAR(200 - ListedOn(1), 120, 10);
  ASSERT_TRUE(Drain(1, 0).ok());
  AdvanceSeconds(3);
  EXPECT_EQ(ListedOn(1), 0U);
}

TEST_P(DrainPaceTest, AClosedWindowHoldsNeitherAnotherDrainNorRepair) {
  Store(50);
  EXPECT_EQ(Drain(1, {}, "soon").code(), StatusCode::kInvalidArgument);
  ASSERT_TRUE(Drain(1, {}, WindowIn(3)).ok());
  ASSERT_TRUE(Drain(2, {}).ok());
  AdvanceSeconds(5);
  EXPECT_EQ(ListedOn(2), 0U);
  h_.StartServer(6);
  h_.StopServer(3);
  AdvanceSeconds(40);
  EXPECT_EQ(ListedOn(3), 0U);
  EXPECT_EQ(ListedOn(1), 50U);
  AdvanceSeconds(140);
  EXPECT_EQ(ListedOn(1), 0U);
}

TEST_P(DrainPaceTest, SmallCopiesShareTheRateOfARepair) {
  h_.next_options().repair_bytes_per_second = 1'000'000;
  h_.RestartMaster();
  Store(1);
  ASSERT_TRUE(Drain(1, {}).ok());
  AdvanceSeconds(2);
  std::vector<uint64_t> rates;
  for (const uint32_t server : {4, 5}) {
    for (const proto::Command& command : h_.server(server).commands) {
      if (command.chunks(0).has_sync()) rates.push_back(command.chunks(0).sync().rate_bytes_per_s());
    }
  }
  EXPECT_THAT(rates, testing::ElementsAre(GetParam() == 4096 ? 250'000 : 1'000'000));
}

INSTANTIATE_TEST_SUITE_P(ChunkBytes, DrainPaceTest, testing::Values(4096, 64 << 20));

TEST(MissingRoomTest, ADozenLargeDisksAreShortOfSpaceBeforeTheyAreFullButNotAfterMoves) {
  ServerInfo server;
  proto::DiskInfo disk;
  disk.set_total_bytes(16'000'000'000'000);
  disk.set_reserve_bytes(8ULL << 30);
  disk.set_free_bytes((10ULL << 30) + (100 << 20));
  server.disks.assign(12, disk);
  EXPECT_FALSE(server.full(""));
  EXPECT_GT(MissingRoom(server), 0U);
  disk.set_free_bytes(11ULL << 30);
  server.disks.assign(12, disk);
  EXPECT_EQ(RoomOfServer(server, "", true), 0U);
  EXPECT_EQ(MissingRoom(server), 0U);
}

}  // namespace
}  // namespace cairn::master
