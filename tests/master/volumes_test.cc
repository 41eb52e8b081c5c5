// Volumes in the master's core: limits, fair scheduling, and their commands among leases and restarts.
#include "master/state/tenants/volumes.h"

#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

class VolumeTest : public CoreFixture {
 protected:
  void Change(proto::VolumesRequest::Action action, const std::string& name, uint64_t requests = 0,
              uint64_t bytes = 0) {
    proto::VolumesRequest request;
    request.set_action(action);
    request.set_name(name);
    request.mutable_settings()->set_requests_per_second(requests);
    request.mutable_settings()->set_bytes_per_second(bytes);
    response_.reset();
    h_.core().Post([this, request](TestMaster& core) {
      core.parts().volume_admin.Answer(
          request, [this](proto::VolumesResponse response) { response_ = std::move(response); });
    });
    h_.Settle();
  }
  uint64_t Make(const std::string& name, uint64_t requests = 0, uint64_t bytes = 0) {
    Change(proto::VolumesRequest::CREATE, name, requests, bytes);
    return VolumeByName(h_.core().txn(), name)->id();
  }
  static uint64_t EnqueueStats(FakeClient& client, uint64_t inode, int count) {
    proto::Request request;
    request.mutable_get_attr()->set_inode(inode);
    for (int i = 1; i < count; ++i) client.Enqueue(request);
    return client.Enqueue(request);
  }
  int Answered() const { return static_cast<int>(a_->replies.size() + b_->replies.size()); }

  std::optional<proto::VolumesResponse> response_;
};

TEST_F(VolumeTest, CreationWaitsForCachedAbsenceAndSurvivesAPowerCut) {
  ASSERT_EQ(CodeOf(a_->Lookup(kRoot, "v")), StatusCode::kNotFound);
  a_->answer_recalls = false;
  Change(proto::VolumesRequest::CREATE, "v");
  EXPECT_FALSE(response_.has_value());
  ASSERT_EQ(a_->recalls.size(), 1u);
  a_->AnswerRecall(a_->recalls.front());
  h_.Settle();
  ASSERT_TRUE(response_.has_value());
  const uint64_t volume = b_->Lookup(kRoot, "v").entry().attr().inode();

  h_.KeepDisk();
  const uint64_t file = a_->Create(volume, "f", false).entry().attr().inode();
  h_.LosePower();
  const auto back = h_.NewClient();
  back->next_number = a_->next_number;
  back->SendHello(a_->session, {}, a_->kept);
  h_.NewClient()->SendHello(b_->session, {}, b_->kept);
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  h_.Advance(1000);
  EXPECT_EQ(back->GetAttr(file).entry().attr().volume(), volume);
}

TEST_F(VolumeTest, ReplacementsAndRebalancingStayOnItsServers) {
  h_.on_register = [](uint32_t index, proto::Register* request) {
    proto::DiskInfo* disk = request->mutable_disks(0);
    disk->set_total_bytes(1'000'000);
    disk->set_reserve_bytes(0);
    disk->set_free_bytes(500'000);
    disk->set_used_bytes(index <= 6 ? 400'000 : 0);
  };
  for (uint32_t i = 4; i <= 7; ++i) h_.StartServer(i);
  const uint64_t volume = Make("v");
  proto::LogCommand set;
  set.mutable_change_volume()->set_action(proto::VolumesRequest::SET);
  set.mutable_change_volume()->set_name("v");
  auto* servers = set.mutable_change_volume()->mutable_settings()->mutable_servers();
  for (uint32_t i = 4; i <= 6; ++i) servers->add_servers(i);
  ASSERT_TRUE(h_.core().Apply(set).ok());
  const proto::Reply made = a_->Create(volume, "f");
  const proto::ChunkLayout& layout = made.entry().layout(0);
  h_.Write(layout, 1, 10'000);
  proto::Request seal;
  *seal.mutable_write_back()->add_commits() = h_.SealCommit(
      made.entry().attr().inode(), made.leases(0).number(), layout, 1, 10'000, proto::LEASE_NONE);
  ASSERT_EQ(CodeOf(a_->Call(seal)), StatusCode::kOk);

  proto::RebalanceScope scope;
  for (uint32_t i = 4; i <= 7; ++i) scope.add_servers(i);
  const auto moves = [&] {
    return PlanRebalance(h_.core().txn(), h_.core().servers(), BalanceScope(scope), 0.5, 0, {}).moves();
  };
  const auto replacement = [&] {
    return h_.core().parts().chooser.MembersAround(Record(layout.chunk()), {ServerId(4)});
  };
  EXPECT_EQ(moves(), 0u);
  EXPECT_TRUE(replacement().empty());
  servers->add_servers(7);
  ASSERT_TRUE(h_.core().Apply(set).ok());
  EXPECT_EQ(moves(), 1u);
  EXPECT_EQ(replacement(), (std::vector{ServerId(4), ServerId(7)}));
}

TEST_F(VolumeTest, SessionsShareTheRequestRateAndNobodyElseWaits) {
  const uint64_t slow = Make("slow", 100);
  const uint64_t other = Make("other");
  EnqueueStats(*a_, slow, 300);
  EnqueueStats(*b_, slow, 300);
  h_.Settle();
  h_.Advance(2000);
  EXPECT_NEAR(Answered(), 210, 2);
  EXPECT_EQ(CodeOf(a_->GetAttr(other)), StatusCode::kOk);
  proto::Request write_back;
  write_back.mutable_write_back();
  EXPECT_EQ(CodeOf(a_->Call(write_back)), StatusCode::kOk);

  Change(proto::VolumesRequest::SET, "slow", 0);
  EXPECT_EQ(Answered(), 602);
  for (const auto& [number, reply] : b_->replies) ASSERT_EQ(CodeOf(reply), StatusCode::kOk);
}

TEST_F(VolumeTest, AChangeOfTheMtimeWaitsUnlessItsLeaseIsRecalled) {
  const uint64_t slow = Make("slow", 1);
  ASSERT_GT(a_->Lookup(slow, "absent").leases_size(), 0);
  EnqueueStats(*b_, slow, 100);
  h_.Settle();
  proto::Request touch;
  touch.mutable_set_attr()->set_inode(slow);
  touch.mutable_set_attr()->set_mtime_now(true);
  const uint64_t number = a_->Enqueue(touch);
  h_.Advance(400);
  EXPECT_FALSE(a_->HasReply(number));
  a_->answer_recalls = false;
  Change(proto::VolumesRequest::REMOVE, "slow");
  h_.Advance(400);
  EXPECT_TRUE(a_->HasReply(number));
}

TEST_F(VolumeTest, ItIsDurableBeforeAnybodySeesIt) {
  h_.publish_durable = false;
  const uint64_t before = h_.core().parts().pipeline.log_index();
  const uint64_t volume = Make("v");
  ASSERT_EQ(a_->Lookup(kRoot, "v").entry().attr().inode(), volume);
  EXPECT_GT(h_.core().parts().pipeline.durable_index(), before);
}

TEST_F(VolumeTest, HeldRequestsEndWithTheirSessionOrVolume) {
  const uint64_t slow = Make("slow", 1);
  EnqueueStats(*a_, slow, 100);
  h_.Settle();
  const uint64_t first = EnqueueStats(*b_, slow, 1);
  const uint64_t last = EnqueueStats(*b_, slow, 10);
  a_->Goodbye();
  h_.Advance(1500);
  EXPECT_TRUE(b_->HasReply(first));
  EXPECT_FALSE(b_->HasReply(last));
  Change(proto::VolumesRequest::REMOVE, "slow");
  h_.Advance(2000);
  EXPECT_EQ(CodeOf(b_->Wait(last)), StatusCode::kStaleHandle);
}

TEST_F(VolumeTest, SessionsShareTheBandwidth) {
  proto::Request request;
  request.mutable_bandwidth()->set_inode(Make("v", 0, 1'000'000));
  request.mutable_bandwidth()->set_bytes(UINT64_MAX);
  EXPECT_TRUE(h_.NewClient()->Hello().bandwidth_limits());
  for (int i = 0; i < 50; ++i) (i % 2 == 0 ? a_ : b_)->Send(request);
  h_.Advance(3000);
  EXPECT_NEAR(Answered(), 31, 1);
  EXPECT_EQ(a_->Wait(1).bandwidth().bytes(), 100'000u);
}

TEST_F(VolumeTest, AFloodFromManySessionsDelaysAnotherTenantByOneShortRound) {
  const uint64_t noisy = Make("noisy");
  const uint64_t quiet = Make("quiet");
  std::vector<std::shared_ptr<FakeClient>> flood(10);
  for (auto& client : flood) {
    client = h_.NewClient();
    client->Hello();
    client->GetAttr(noisy);
  }
  a_->GetAttr(quiet);
  const auto served = [&] {
    size_t replies = 0;
    for (const auto& client : flood) replies += client->replies.size() - 1;
    return replies;
  };
  for (const auto& client : flood) EnqueueStats(*client, noisy, 200);
  for (int round = 0; round < 20; ++round) {
    const uint64_t number = EnqueueStats(*a_, quiet, 1);
    ASSERT_TRUE(h_.core().RunOnce(0).ok());
    ASSERT_TRUE(a_->HasReply(number));
  }
  EXPECT_LE(served(), 400u);
  for (const auto& client : flood) EXPECT_GT(client->replies.size(), 1u);
  h_.Advance(100);  // alone, it gets long rounds
  EXPECT_EQ(served(), 2000u);
}

TEST_F(VolumeTest, ARenewalPassesRequestsButNotARecallReply) {
  FairQueue queue(h_.core().parts().time.clock(), [](const SessionChannel*) { return 0; });
  const auto queued = [&](const std::shared_ptr<FakeClient>& client, auto kind) {
    auto message = std::make_shared<proto::ClientMessage>();
    ((*message).*kind)();
    Event event = SessionMessageEvent{client, message};
    return queue.Take(event);
  };
  EXPECT_TRUE(queued(a_, &proto::ClientMessage::mutable_request));
  EXPECT_FALSE(queued(a_, &proto::ClientMessage::mutable_renew));
  EXPECT_TRUE(queued(a_, &proto::ClientMessage::mutable_renew)) << "a flood of renewals";
  EXPECT_TRUE(queued(b_, &proto::ClientMessage::mutable_recall_reply));
  EXPECT_TRUE(queued(b_, &proto::ClientMessage::mutable_renew));
}

}  // namespace
}  // namespace cairn::master
