// How a chunkserver spreads its work over threads.
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <fstream>
#include <latch>
#include <map>

#include "chunkserver/service/loop_chooser.h"
#include "chunkserver/store/file_system.h"
#include "common/checksum.h"
#include "common/wire/relay.h"
#include "tests/chunkserver/test_server.h"

namespace cairn::chunkserver {
namespace {

TEST(ManyCoresTest, HostsThatConnectInTurnsEachGetAllLoops) {
  LoopChooser chooser(4);
  std::map<std::string, std::map<size_t, LoopChooser::Place>> places;
  for (int lane = 0; lane < 4; ++lane) {
    for (const char* host : {"a", "b", "c", "d"}) {
      const LoopChooser::Place place = chooser.Choose(host);
      EXPECT_TRUE(places[host].emplace(*place, place).second);
    }
  }
  places["b"].erase(2);
  EXPECT_EQ(*chooser.Choose("e"), 2u);
}

TEST(ManyCoresTest, AWideLaneRunsMoreAtOnceAndLeavesTheOthersTheirThreads) {
  std::latch together(5);
  WorkerPool pool("read", 2, 16, 1);
  pool.WidenLane(0, 2);
  for (const int lane : {0, 0, 0, 1}) ASSERT_TRUE(pool.TrySubmit([&] { together.arrive_and_wait(); }, lane));
  together.arrive_and_wait();
}

TEST(ManyCoresTest, APartitionIsSolidStateIfItsDeviceIs) {
  const TempDirectory sysfs;
  const std::string& top = sysfs.path();
  EXPECT_FALSE(IsSolidState(top, top));
  struct stat info{};
  ASSERT_EQ(stat(top.c_str(), &info), 0);
  for (const char* path : {"/dev/block", "/sda/sda1", "/sda/queue"})
    std::filesystem::create_directories(top + path);
  const std::string device = std::to_string(major(info.st_dev)) + ":" + std::to_string(minor(info.st_dev));
  std::filesystem::create_symlink(top + "/sda/sda1", top + "/dev/block/" + device);
  for (const int rotates : {0, 1}) {
    std::ofstream(top + "/sda/queue/rotational") << rotates << '\n';
    EXPECT_EQ(IsSolidState(top, top), rotates == 0);
  }
}

TEST(ManyCoresTest, ABlocksChecksumFollowsFromItsCrc) {
  const auto block = Pattern(kBlockBytes, 1);
  EXPECT_EQ(BlockChecksumOfCrc(ChunkId{7}, 9, Crc32c(block)), BlockChecksum(ChunkId{7}, 9, block));
}

// With the real store, which relies on what the loops have verified.
class VerifyingLoopsTest : public testing::Test {
 protected:
  VerifyingLoopsTest() {
    CAIRN_CHECK(service_.Start({"127.0.0.1", 0}).ok());
    peer_.address = "127.0.0.1:" + std::to_string(service_.port());
  }
  ~VerifyingLoopsTest() override {
    service_.Stop();
    loop_.Stop();
  }

  static std::unique_ptr<DiskSet> OpenDisk(const std::string& path) {
    std::vector<Disk> disks(1);
    disks[0].path = path;
    disks[0].store = *ChunkStore::Open({.directory = path});
    return *DiskSet::Make(std::move(disks));
  }
  StatusCode WriteOverLane(const wire::MutateRequest& request, const wire::Bytes& data) {
    const Uuid token = Uuid::Random();
    Caller(peer_).Send(wire::MessageType::kPush, wire::Encode(wire::PushRequest{token}), data).get();
    Caller ordered(peer_);
    ordered.Send(wire::MessageType::kExpect, wire::Encode(wire::ExpectRequest{token})).get();
    auto reply = ordered.Send(wire::MessageType::kMutateRelayed,
                              wire::Encode(wire::MutateRelayedRequest{token, request}));
    return wire::DecodeMutateReply(reply.get().meta)->status.code();
  }

  const TempDirectory directory_;
  net::Peer peer_{ServerId{1}, ""};
  net::EventLoopThread loop_;
  const std::unique_ptr<DiskSet> disks_ = OpenDisk(directory_.path());
  ServerIdentity identity_{IdentityValues{kTestCluster, peer_.server}};
  WorkerPool readers_{"read", 1, 16};
  DataService service_{
      {loop_.loop()}, disks_.get(), &identity_, &readers_, [](auto&&...) { ADD_FAILURE(); }, {}};
};

TEST_F(VerifyingLoopsTest, AFlippedBitInAnyBlockIsRefused) {
  const auto data = Pattern(3 * kBlockBytes + 100, 1);
  for (const uint64_t offset : {0, 50, 8192}) {
    const auto request = WriteRequest(ChunkId{1 + offset}, {Epoch{1}, 1}, Stamp{}, offset, data);
    for (size_t at = 0; at < data.size(); at += kBlockBytes) {
      auto damaged = data;
      damaged[at] ^= std::byte{1};
      EXPECT_EQ(WriteOverLane(request, damaged), StatusCode::kCorrupt) << offset << " " << at;
      EXPECT_EQ(Caller(peer_).Mutate(request, damaged)->status.code(), StatusCode::kCorrupt);
    }
    EXPECT_EQ(WriteOverLane(request, data), StatusCode::kOk);
  }
}

}  // namespace
}  // namespace cairn::chunkserver
