// Whole chunkservers on real stores, as the master sees them: quarantine, bad blocks, lost segments, hung
// disks, and batches of small syncs.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <fstream>
#include <sstream>
#include <thread>

#include "chunkserver/control/proto_values.h"
#include "chunkserver/disks/hang_detector.h"
#include "chunkserver/store/store_env.h"
#include "tests/chunkserver/fake_master.h"
#include "tests/chunkserver/test_server.h"
#include "tests/store/loop_disk.h"

namespace cairn::chunkserver {
namespace {

class DiskFaultsTest : public testing::Test {
 protected:
  static constexpr Stamp kStamp{Epoch{5}, 1};

  struct CountingEnv : SystemStoreEnv {
    int SyncFile(int fd, SyncPoint point) override {
      ++syncs;
      return SystemStoreEnv::SyncFile(fd, point);
    }
    std::atomic<int> syncs{0};
  };

  void TearDown() override {
    if (loop_) loop_->Thaw();
  }
  static bool Eventually(const std::function<bool()>& holds) {
    for (int i = 0; i < 3000; ++i) {
      if (holds()) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return false;
  }
  std::string PathOf(uint32_t server, int disk = 0) const {
    return directory_.path() + "/" + std::to_string(server) + "-" + std::to_string(disk);
  }
  std::string SegmentOf(uint32_t server) const { return PathOf(server) + "/segments/0000000001.seg"; }
  // Servers are numbered from 1, in the order of their first start.
  void Start(uint32_t server, int disk_count = 1) {
    servers_[server].server.reset();
    std::vector<Disk> disks;
    for (int i = 0; i < disk_count; ++i) {
      auto store = ChunkStore::Open({.directory = PathOf(server, i), .env = &env_});
      ASSERT_TRUE(store.ok()) << store.status().ToString();
      disks.push_back({.path = PathOf(server, i), .file_system_id = "one", .store = *std::move(store)});
    }
    ServerOptions options = TestChunkServer::Options(master_.address());
    options.monitor = {.hung_after_ms = loop_ ? 2000 : 0, .segment_check_ms = 20};
    options.commands.quick_threads = 1;
    servers_[server].Start(options, std::move(disks));
    ASSERT_TRUE(Eventually([&] { return servers_[server].server->registered(); }));
    master_.WaitForReport(ServerId{server});
  }
  DiskSet& Disks(uint32_t server) { return servers_[server].server->disks(); }
  proto::DiskInfo Reported(uint32_t server, size_t disk) {
    proto::DiskInfo info;
    ToProto(Disks(server).States().at(disk), &info);
    return info;
  }
  void Put(uint32_t server, uint64_t chunk) {
    replication::ReplicaInfo info;
    ASSERT_TRUE(Disks(server)
                    .Mutate(WriteRequest(ChunkId{chunk}, kStamp, Stamp{}, 0, content_), content_, &info)
                    .ok());
  }
  bool Holds(uint32_t server, uint64_t chunk, Stamp stamp = kStamp) {
    const auto read = Disks(server).Read({ChunkId{chunk}, stamp, true, 0, 1 << 20}, /*verify=*/true);
    return read.ok() && std::ranges::equal(read->data.bytes, content_);
  }
  size_t OffsetOfBlock(uint32_t server, size_t block) {
    std::ostringstream file;
    file << std::ifstream(SegmentOf(server)).rdbuf();
    return file.str().find(reinterpret_cast<const char*>(&content_[block * 4096]), 0, 64);
  }
  // Servers 1 to 3 with chunk 1, and these bad blocks.
  void StartDamaged(const std::array<std::vector<size_t>, 3>& bad_blocks) {
    for (uint32_t server = 1; server <= 3; ++server) {
      Start(server);
      Put(server, 1);
      for (const size_t block : bad_blocks[server - 1]) {
        std::fstream(SegmentOf(server)).seekp(static_cast<std::streamoff>(OffsetOfBlock(server, block)))
            << "damage";
      }
      ASSERT_TRUE(Disks(server).MarkCorrupt(ChunkId{1}, 0).ok());
    }
  }
  static proto::ChunkCommand Fence(uint64_t chunk, uint64_t epoch) {
    proto::ChunkCommand command;
    command.set_chunk(chunk);
    command.mutable_fence()->set_epoch(epoch);
    return command;
  }
  proto::ChunkCommand Sync(uint64_t chunk, const std::vector<uint32_t>& sources) {
    proto::ChunkCommand command;
    command.set_chunk(chunk);
    proto::SyncCommand* sync = command.mutable_sync();
    sync->set_epoch(100);
    ToProto(kStamp, sync->mutable_base());
    sync->set_length(content_.size());
    sync->set_urgency(proto::COPY_BACKGROUND);
    for (const uint32_t source : sources) {
      proto::ServerAddress* address = sync->add_sources();
      address->set_server(source);
      address->set_address(servers_[source].server->data_address());
    }
    return command;
  }
  proto::ChunkResult Ask(uint32_t server, const proto::ChunkCommand& command) {
    return master_.Execute(ServerId{server}, command);
  }
  StatusCode Code(uint32_t server, const proto::ChunkCommand& command) {
    return FromProto(Ask(server, command).status()).code();
  }

  std::vector<std::byte> content_ = Pattern(30'000, 1);  // eight blocks within one digest range
  TempDirectory directory_;
  std::unique_ptr<LoopDisk> loop_;
  CountingEnv env_;
  FakeMaster master_{{.cluster = kTestCluster}};
  std::array<TestChunkServer, 5> servers_;
};

TEST_F(DiskFaultsTest, QuarantineIsListedAndUndoneAcrossDisksAndRestarts) {
  Start(1, 2);
  proto::ChunkCommand command;
  command.mutable_erase()->set_epoch(6);
  command.mutable_erase()->set_quarantine(true);
  for (uint64_t chunk = 1; chunk <= 6; ++chunk) {
    Put(1, chunk);
    command.set_chunk(chunk);
    ASSERT_EQ(Code(1, command), StatusCode::kOk);
  }
  Start(1, 2);
  EXPECT_EQ(Reported(1, 0).quarantined_chunks() + Reported(1, 1).quarantined_chunks(), 6u);
  command.set_chunk(2);
  command.mutable_list_quarantine()->set_max_replicas(3);
  const proto::ChunkResult page = Ask(1, command);
  ASSERT_EQ(page.listed_size(), 3);
  ASSERT_EQ(page.quarantine_until_size(), 3);
  EXPECT_EQ(page.listed(0).chunk(), 3u);
  EXPECT_EQ(page.listed(2).chunk(), 5u);
  EXPECT_GT(page.quarantine_until(0), env_.WallSeconds() + 80'000);
  command.mutable_unquarantine();
  for (uint64_t chunk = 6; chunk > 0; --chunk) {
    ASSERT_EQ(Code(1, Fence(chunk, 20)), StatusCode::kOk);
    command.set_chunk(chunk);
    const proto::ChunkResult restored = Ask(1, command);
    EXPECT_EQ(FromProto(restored.info().durable()), kStamp);
    EXPECT_EQ(restored.info().promised(), 20u);
    EXPECT_TRUE(Holds(1, chunk));
  }
  EXPECT_EQ(Code(1, command), StatusCode::kOk);
  command.set_chunk(7);
  EXPECT_EQ(Code(1, command), StatusCode::kUnknownChunk);
}

TEST_F(DiskFaultsTest, ReplicasHealWhenEachBlockIsGoodSomewhere) {
  StartDamaged({{{1, 7}, {1, 2}, {2}}});
  std::filesystem::resize_file(SegmentOf(3), OffsetOfBlock(3, 5));  // whole reads fail here
  Start(4);
  EXPECT_EQ(Code(4, Sync(1, {1, 2, 3})), StatusCode::kOk);
  EXPECT_TRUE(Holds(4, 1));
  EXPECT_FALSE(Ask(1, Sync(1, {2, 3})).info().corrupt());  // only the target has block 2
  EXPECT_TRUE(Holds(1, 1));
}

TEST_F(DiskFaultsTest, AnAcceptedLossCostsOnlyTheBlockThatIsBadEverywhere) {
  StartDamaged({{{0, 3}, {0}, {0}}});
  Start(4);
  EXPECT_EQ(FromProto(Ask(4, Sync(1, {1, 2})).info().accepted()), Stamp{}) << "a lost block is not a hole";
  const proto::ChunkResult failed = Ask(1, Sync(1, {2, 3}));
  EXPECT_EQ(FromProto(failed.status()).code(), StatusCode::kCorrupt);
  EXPECT_TRUE(failed.info().corrupt());
  proto::ChunkCommand accept;
  accept.set_chunk(1);
  accept.mutable_begin()->set_epoch(200);
  accept.mutable_begin()->set_durable(true);
  accept.mutable_begin()->set_as_it_is(true);
  ToProto(kStamp, accept.mutable_begin()->mutable_base());
  EXPECT_FALSE(Ask(1, accept).info().corrupt());
  std::fill_n(content_.begin(), 4096, std::byte{0});
  EXPECT_TRUE(Holds(1, 1, {Epoch{200}, 1}));
}

TEST_F(DiskFaultsTest, ASegmentRemovedWhileRunningIsReportedAndCopiedAgain) {
  for (uint32_t server = 1; server <= 2; ++server) {
    Start(server);
    Put(server, 1);
  }
  ASSERT_TRUE(Holds(1, 1));
  std::filesystem::remove(SegmentOf(1));
  ASSERT_TRUE(Eventually([&] { return !Holds(1, 1); }));
  EXPECT_EQ(master_.WaitForDamage(ServerId{1}).chunk(), 1u);
  EXPECT_EQ(Code(1, Sync(1, {2})), StatusCode::kOk);
  Start(1);
  EXPECT_TRUE(Holds(1, 1));
}

TEST_F(DiskFaultsTest, SmallSyncsShareDataSyncsAndFailOneByOne) {
  for (uint32_t server = 1; server <= 3; ++server) Start(server);
  proto::Command batch;
  *batch.add_chunks() = Sync(1, {1});  // named twice
  for (uint64_t chunk = 1; chunk <= 200; ++chunk) {
    if (chunk != 77) Put(chunk % 10 == 0 ? 2 : 1, chunk);
    *batch.add_chunks() = Sync(chunk, {1, 2});
  }
  env_.syncs = 0;
  const proto::CommandResult done = master_.Execute(ServerId{3}, batch);
  EXPECT_LE(env_.syncs, 20);
  ASSERT_EQ(done.results_size(), 201);
  for (const proto::ChunkResult& result : done.results()) {
    const uint64_t chunk = result.info().chunk();
    EXPECT_EQ(result.status().code() == 0, chunk != 77) << result.status().message();
    EXPECT_EQ(FromProto(result.info().durable()) == kStamp, chunk != 77) << chunk;
    EXPECT_EQ(Holds(3, chunk), chunk != 77) << chunk;
  }
}

TEST_F(DiskFaultsTest, AFrozenDiskIsNamedRefusesAndRecoversWhileTheOtherGoesOn) {
  loop_ = std::make_unique<LoopDisk>(PathOf(1), "ext4", 200);
  if (!loop_->mounted()) GTEST_SKIP() << LoopDisk::kWhySkipped;
  Start(1, 2);
  Put(1, 1);
  ASSERT_EQ(Disks(1).Locate(ChunkId{1}), 0);
  const net::Peer peer{ServerId{1}, servers_[1].server->data_address()};
  Caller writer(peer);
  for (const std::string_view first : {"probe", "client", "master"}) {  // whose write gets stuck
    SCOPED_TRACE(first);
    ASSERT_TRUE(loop_->Freeze());
    std::future<StatusCode> stuck;  // takes the only command thread
    if (first == "client") {
      writer.Send(wire::MessageType::kSeal, wire::Encode(wire::SealRequest{{{ChunkId{1}, kStamp}}}));
    }
    if (first == "master") stuck = std::async(std::launch::async, [&] { return Code(1, Fence(1, 30)); });
    auto checks = std::async(std::launch::async, [&] {
      ASSERT_TRUE(Eventually([&] { return Reported(1, 0).hung_ms() >= 2000; }));
      EXPECT_FALSE(Reported(1, 0).failed());
      EXPECT_EQ(Code(1, Fence(1, 20)), StatusCode::kUnavailable);
      EXPECT_TRUE(Ask(1, Fence(1, 20)).refused_here());
      EXPECT_TRUE(Ask(1, Sync(1, {1})).refused_here());
      EXPECT_TRUE(Holds(1, 1));
      int served = 0;  // new connections in a row: more than there are event loops
      EXPECT_TRUE(Eventually([&] {
        served = Caller(peer).Query({{ChunkId{2}}}).ok() ? served + 1 : 0;
        return served == 4;
      }));
      for (uint64_t chunk = 2; chunk < 10; ++chunk) {
        EXPECT_TRUE(Eventually([&] { return Code(1, Fence(chunk, 20)) == StatusCode::kOk; }));
      }
    });
    EXPECT_EQ(checks.wait_for(std::chrono::seconds(20)), std::future_status::ready);
    loop_->Thaw();
    ASSERT_TRUE(Eventually([&] { return Reported(1, 0).hung_ms() == 0; }));
  }
  EXPECT_EQ(Code(1, Fence(1, 40)), StatusCode::kOk);
}

TEST(HangDetectorTest, OnlyADiskThatCompletesNothingIsHung) {
  constexpr uint64_t kNever = 1000;
  // The arguments say every how many seconds each kind of work completes.
  const auto hung_after_s = [](uint64_t probe_s, uint64_t append_s, uint64_t sync_s) {
    HangDetector detector(8000);
    uint64_t now = 0;
    while (now < kNever && detector.Tick(1000, 1 + now / probe_s, {now / append_s, now / sync_s}) == 0) ++now;
    return now;
  };
  EXPECT_EQ(hung_after_s(kNever, kNever, kNever), 8u);
  EXPECT_EQ(hung_after_s(kNever, 1, kNever), 20u);
  EXPECT_EQ(hung_after_s(7, kNever, kNever), kNever);
  EXPECT_EQ(hung_after_s(kNever, kNever, 7), kNever);
  EXPECT_EQ(hung_after_s(kNever, 5, 18), kNever);
}

}  // namespace
}  // namespace cairn::chunkserver
