// What lets one leader carry many servers and clients.

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <random>
#include <set>

#include "client/files/write_turn.h"
#include "common/memory_limit.h"
#include "common/wire/frame.h"
#include "master/state/tenants/volumes.h"
#include "tests/master/core_fixture.h"
#include "tests/master/scripted_log.h"

namespace cairn::master {
namespace {

class LargeClusterTest : public CoreFixture {
 protected:
  struct Listener final : SessionChannel {
    void Send(proto::MasterMessage message) override {
      for (const auto& server : message.notice().servers().servers()) told.push_back(server.server());
      if (message.has_renew_reply()) interval_ms = message.renew_reply().interval_ms();
    }
    void Close(const Status&) override {}
    std::vector<uint32_t> told;
    uint32_t interval_ms = 0;
  };

  void Say(const std::shared_ptr<Listener>& listener, const proto::ClientMessage& message) {
    h_.core().inbox().Push(SessionMessageEvent{listener, std::make_shared<proto::ClientMessage>(message)});
  }
  uint64_t MakeVolume(const std::string& name) {
    proto::VolumesRequest request;
    request.set_action(proto::VolumesRequest::CREATE);
    request.set_name(name);
    h_.core().Post(
        [request](TestMaster& core) { core.parts().volume_admin.Answer(request, [](const auto&) {}); });
    h_.Settle();
    return VolumeByName(h_.core().txn(), name)->id();
  }
  void Return(std::shared_ptr<FakeClient>& client) {
    const auto before = std::exchange(client, h_.NewClient());
    client->next_number = before->next_number;
    client->session = before->session;
    client->SendHello(before->session, {}, {});
  }
  bool ChangesAtOnce(uint64_t directory) {
    proto::Request request;
    request.mutable_mkdir()->set_parent(directory);
    request.mutable_mkdir()->set_name(std::to_string(a_->next_number));
    const uint64_t number = a_->Send(request);
    return a_->HasReply(number) && CodeOf(a_->Wait(number)) == StatusCode::kOk;
  }
  static uint64_t SendLock(FakeClient& client, uint64_t inode) {
    proto::Request request;
    *request.mutable_lock()->mutable_lock() =
        ToProto(locks::Lock{.inode = InodeId(inode), .type = locks::LockType::kExclusive});
    return client.Send(request);
  }
};

TEST_F(LargeClusterTest, AMissingClientHoldsUpOnlyChangesInItsVolumes) {
  const uint64_t read = MakeVolume("read"), locked = MakeVolume("locked"), unused = MakeVolume("unused");
  const auto file = [&](uint64_t volume) { return a_->Create(volume, "f", false).entry().attr().inode(); };
  const uint64_t cached = file(read), held = file(locked), free = file(unused);
  const uint64_t written = b_->Create(read, "written").entry().attr().inode();
  b_->GetAttr(cached, true);
  ASSERT_EQ(CodeOf(b_->Wait(SendLock(*b_, held))), StatusCode::kOk);
  h_.RestartMaster();
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  Return(a_);

  EXPECT_EQ(a_->Wait(a_->SendLease(cached, proto::LEASE_READ)).leases_size(), 1);
  EXPECT_TRUE(ChangesAtOnce(unused));
  proto::Request staged;
  staged.mutable_create()->set_parent(unused);
  staged.mutable_create()->set_staged(true);
  EXPECT_EQ(CodeOf(a_->Call(staged)), StatusCode::kOk);
  EXPECT_TRUE(a_->HasReply(SendLock(*a_, free)));
  EXPECT_TRUE(a_->HasReply(a_->SendLease(free, proto::LEASE_WRITE)));
  EXPECT_FALSE(a_->HasReply(a_->SendLease(written, proto::LEASE_READ)));
  EXPECT_FALSE(a_->HasReply(a_->SendLease(cached, proto::LEASE_WRITE)));
  EXPECT_FALSE(a_->HasReply(SendLock(*a_, held)));
  EXPECT_FALSE(ChangesAtOnce(read));
  EXPECT_FALSE(ChangesAtOnce(kRoot));
}

TEST_F(LargeClusterTest, AVolumeOpensWhenItsLastUserReturns) {
  const uint64_t volume = MakeVolume("v");
  b_->GetAttr(volume, true);
  h_.NewClient()->Hello();  // stays away
  h_.RestartMaster();
  Return(a_);
  ASSERT_FALSE(ChangesAtOnce(volume));
  Return(b_);
  EXPECT_TRUE(a_->HasReply(a_->next_number - 1));
}

TEST_F(LargeClusterTest, AListOfVolumesIsNotTrustedAfterAPowerCut) {
  const uint64_t volume = MakeVolume("v");
  h_.KeepDisk();
  b_->GetAttr(volume, true);
  h_.LosePower();
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  Return(a_);
  Return(b_);
  h_.Advance(1'000);
  h_.RestartMaster();
  Return(a_);
  EXPECT_EQ(CodeOf(a_->GetAttr(volume)), StatusCode::kOk);
  EXPECT_FALSE(ChangesAtOnce(volume));
}

TEST_F(LargeClusterTest, TheLeaseBudgetRecallsFromTheLargestHolderAndNeverRefusesAnOpen) {
  h_.next_options().lease_budget = 100;
  h_.RestartMaster();
  Return(a_);
  Return(b_);
  for (int i = 0; i < 5; ++i) b_->Create(kRoot, "b" + std::to_string(i), false);
  uint64_t last = 0;
  for (int i = 0; i < 150; ++i) last = a_->Create(kRoot, std::to_string(i), false).entry().attr().inode();
  EXPECT_EQ(h_.core().leases().read_leases(), 100U);
  EXPECT_EQ(b_->Wait(b_->SendLease(last, proto::LEASE_READ)).leases_size(), 1);
  a_->answer_recalls = false;
  h_.Advance(1'000);
  EXPECT_EQ(h_.core().leases().read_leases(), 101U);
  EXPECT_TRUE(b_->recalls.empty());
  ASSERT_EQ(a_->recalls.size(), 11U);
  for (const auto& item : std::vector(a_->recalls)) a_->AnswerRecall(item);
  h_.Settle();
  EXPECT_EQ(h_.core().leases().read_leases(), 90U);
}

TEST_F(LargeClusterTest, ManySessionsHearOnlyOfChangedServersInSlicesAndRenewLessOften) {
  std::vector<std::shared_ptr<Listener>> all;
  proto::ClientMessage message;
  message.mutable_hello()->set_wire_version(wire::kWireVersion);
  for (int i = 0; i < 1'198; ++i) Say(all.emplace_back(std::make_shared<Listener>()), message);
  h_.Advance(1'000);
  h_.StartServer(4);
  const std::vector<uint32_t> newcomer = {4};
  EXPECT_EQ(all.front()->told, newcomer);
  EXPECT_TRUE(all.back()->told.empty());
  message.mutable_renew();
  Say(all.back(), message);
  h_.Settle();
  EXPECT_EQ(all.back()->told, newcomer);
  EXPECT_EQ(all.back()->interval_ms, 600U);
  h_.Advance(3'000);
  for (const auto& each : all) EXPECT_EQ(each->told, newcomer);
}

TEST_F(LargeClusterTest, OnlyWaitingWritersAllowATurn) {
  a_->answer_recalls = false;
  const auto written = [&](const char* name) { return a_->Create(kRoot, name).entry().attr().inode(); };
  b_->SendLease(written("shared"), proto::LEASE_WRITE);
  b_->SendGetAttr(written("read"), false);
  written("deleted");
  b_->SendUnlink(kRoot, "deleted");
  ASSERT_EQ(a_->recalls.size(), 3U);
  EXPECT_EQ(a_->recalls[0].turn_ms(), 1'000U);
  EXPECT_EQ(a_->recalls[1].turn_ms() + a_->recalls[2].turn_ms(), 0U);
}

TEST_F(LargeClusterTest, AServerThatFilledUpSinceTheIndexWasBuiltGetsNoChunk) {
  for (uint32_t i = 4; i <= 20; ++i) h_.StartServer(i);
  a_->Create(kRoot, "first");
  h_.core().parts().servers.Find(ServerId(7))->disks[0].set_free_bytes(0);
  std::set<uint32_t> used;
  for (int i = 0; i < 300; ++i) {
    const proto::ChunkLayout layout = a_->Create(kRoot, std::to_string(i)).entry().layout(0);
    used.insert(layout.members().begin(), layout.members().end());
  }
  EXPECT_EQ(used.size(), 19U);
  EXPECT_FALSE(used.contains(7));
}

TEST_F(LargeClusterTest, CommandsToChunkserversWaitForTheBatchInFlight) {
  h_.SealedFile(*a_, "f");
  ScriptedLog log;
  log.real = &h_.core().log();
  h_.NewTerm(&log);
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  Return(a_);
  Return(b_);
  h_.Advance(1'000);
  log.holds_appends = true;
  EXPECT_FALSE(ChangesAtOnce(kRoot));
  const size_t before = h_.server(1).commands.size();
  const uint64_t unlink = b_->SendUnlink(kRoot, "f");
  EXPECT_EQ(h_.server(1).commands.size(), before);
  log.holds_appends = false;
  h_.Settle();
  EXPECT_GT(h_.server(1).commands.size(), before);
  EXPECT_EQ(CodeOf(b_->Wait(unlink)), StatusCode::kOk);
  h_.RestartMaster();
}

TEST(PlacementIndexTest, SpreadsAsFarAsPlaceAndWeighsByFreeSpace) {
  for (const uint32_t zones : {1, 2, 5}) {
    std::vector<PlacementServer> servers;
    servers.reserve(100);
    for (uint32_t i = 0; i < 100; ++i) {
      servers.push_back({.server = ServerId(i + 1),
                         .up = i != 50,
                         .free_bytes = uint64_t{1 + i % 2 * 2} << 30,
                         .host_id = std::to_string(i / 2),
                         .rack = std::to_string(i / 10),
                         .zone = std::to_string(i / 10 % zones)});
    }
    const auto cost = [&](const std::vector<ServerId>& ids) {
      int sum = 0;
      std::vector<const PlacementServer*> before;
      for (const ServerId id : ids) {
        sum += Shared(servers[id.value() - 1], before);
        before.push_back(&servers[id.value() - 1]);
      }
      return sum;
    };
    const PlacementIndex index({}, servers);
    int large = 0;
    for (uint64_t seed = 0; seed < 1'000; ++seed) {
      const std::vector<ServerId> drawn = index.Draw(seed);
      ASSERT_EQ(drawn.size(), 3U);
      ASSERT_EQ(std::ranges::count(drawn, ServerId(51)), 0);
      ASSERT_EQ(cost(drawn), cost(*Place({}, servers, seed)));
      large += drawn[0].value() % 2 == 0 ? 1 : 0;
      EXPECT_EQ(PlacementIndex({.scatter_width = 4}, servers).Draw(seed),
                *Place({.scatter_width = 4}, servers, seed));
    }
    EXPECT_NEAR(large, 750, 60);
    EXPECT_EQ(PlacementIndex({.domain = FailureDomain::kZone}, servers).Draw(1).empty(), zones < 3);
  }
}

TEST(LeaseHoldersTest, APopularInodeFollowsAModel) {
  constexpr InodeId kPopular{7};
  LeaseTable table({});
  std::map<SessionId, bool> recalled;
  std::mt19937 random(1);
  for (int step = 0; step < 5'000; ++step) {
    const SessionId session(1 + random() % 80);
    ASSERT_EQ(table.Find(kPopular, session) != nullptr, recalled.contains(session));
    if (step % 3 == 0) {
      for (const RecallOrder& order : table.RecallOthers(kPopular, {}, LeaseMode::kNone, false, 0))
        ASSERT_FALSE(std::exchange(recalled.at(order.session), true));
      for (const auto& [holder, told] : recalled) ASSERT_TRUE(told);
    } else if (recalled.erase(session) != 0) {
      ASSERT_TRUE(table.Returned(kPopular, session, Epoch(session.value()), LeaseMode::kNone));
    } else {
      table.Grant(kPopular, session, LeaseMode::kRead, Epoch(session.value()), 0);
      recalled[session] = false;
    }
    ASSERT_EQ(table.read_leases(), recalled.size());
  }
}

TEST(CacheSizeTest, FollowsTheLowestLimitOfTheControlGroups) {
  const auto root = std::filesystem::path(::testing::TempDir()) / Uuid::Random().ToString();
  std::filesystem::create_directories(root / "proc/self");
  std::filesystem::create_directories(root / "sys/fs/cgroup/a/b");
  EXPECT_GT(UsableMemoryBytes(root), 1U << 28);
  std::ofstream(root / "proc/self/cgroup") << "0::/a/b\n";
  std::ofstream(root / "sys/fs/cgroup/a/b/memory.max") << "max\n";
  std::ofstream(root / "sys/fs/cgroup/a/memory.max") << "12345\n";
  EXPECT_EQ(UsableMemoryBytes(root), 12345U);
  std::filesystem::remove_all(root);
}

TEST(WriteTurnTest, IsBoundedInTimeAndBytesAndOnlyForBusyWriters) {
  using namespace std::chrono_literals;
  client::WriteTurn turn;
  turn.OnHandedOver(3ms, 4096);
  turn.OnWrite(2ms);
  EXPECT_EQ(turn.Length(1s, 0), 0ms);
  turn.OnWrite(50us);
  EXPECT_EQ(turn.Length(1s, 0), 30ms);
  EXPECT_EQ(turn.Length(15ms, 0), 15ms);
  turn.OnHandedOver(1s, 40 << 20);
  EXPECT_EQ(turn.Length(1s, 3 << 20), 100ms);
  EXPECT_EQ(turn.Length(1s, 5 << 20), 0ms);
  turn.OnAppendOrLock();
  EXPECT_EQ(turn.Length(1s, 0), 0ms);
}

}  // namespace

}  // namespace cairn::master
