// "healthy" means that clients can write and that every chunk meets its policy.
#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>

#include "master/health/policy_check.h"
#include "master/health/policy_preview.h"
#include "master/store/feature_level.h"
#include "tests/master/core_admin_fixture.h"

namespace cairn::master {
namespace {

using testing::HasSubstr;

class HealthTest : public CoreAdminTest {
 protected:
  void Start(uint32_t servers) {
    StartServers(servers);
    client_ = h_.NewClient();
    client_->Hello();
  }
  static proto::Policy Parsed(const std::string& text) {
    proto::Policy policy;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &policy)) << text;
    return policy;
  }
  // The error message; empty: it was set.
  std::string SetPolicy(uint64_t inode, const std::string& policy) {
    proto::Request request;
    request.mutable_set_policy()->set_inode(inode);
    *request.mutable_set_policy()->mutable_policy() = Parsed(policy);
    return client_->Call(request).status().message();
  }
  uint64_t Directory(const std::string& name, const std::string& policy) {
    proto::Request request;
    request.mutable_mkdir()->set_parent(1);
    request.mutable_mkdir()->set_name(name);
    const uint64_t inode = client_->Call(request).entry().attr().inode();
    EXPECT_EQ(SetPolicy(inode, policy), "");
    return inode;
  }
  proto::StatusResponse Shown() {
    proto::StatusResponse status;
    h_.core().parts().status_admin.FillStatus(&status);
    return status;
  }
  // "degraded: reason: reason"
  std::string Verdict() {
    const proto::StatusResponse status = Shown();
    std::string text = status.health();
    for (const std::string& reason : status.reasons()) text += ": " + reason;
    return text;
  }
  std::vector<std::string> Fsck(uint64_t inode = 0) {
    std::vector<std::string> found;
    proto::FsckPolicyRequest request;
    request.set_inode(inode);
    do {
      bool answered = false;
      h_.core().parts().policy_checker.CheckChunkPolicies(
          request, [&](const proto::FsckPolicyResponse& page) {
            for (const auto& one : page.problems()) found.push_back(one.path() + ": " + one.detail());
            request.set_after(page.next());
            request.set_waited_ms(page.waited_ms());
            answered = true;
          });
      while (!answered) h_.Advance(100);
    } while (request.after() != 0);
    return found;
  }
  proto::PreviewPolicyResponse Preview(uint64_t inode, const std::string& policy) {
    proto::PreviewPolicyRequest request;
    request.set_inode(inode);
    request.set_count_chunks(true);
    *request.mutable_policy() = Parsed(policy);
    proto::PreviewPolicyResponse response;
    EXPECT_TRUE(PreviewPolicy(h_.core().store().Snapshot(), h_.core().servers(), request, &response).ok());
    return response;
  }
  size_t Stopped(proto::ServerAction action, uint32_t server) {
    return WritesStoppedBy(action, ServerId(server), h_.core().txn(), h_.core().servers()).size();
  }
  void WriteFiles(int count) {
    for (int i = 0; i < count; ++i) h_.SealedFile(*client_, "f" + std::to_string(files_++));
  }
  ServerInfo& Server(uint32_t id) { return *h_.core().servers().Find(ServerId(id)); }

  std::shared_ptr<FakeClient> client_;
  int files_ = 0;
};

TEST_F(HealthTest, APolicyThatNoServersCanMeetIsNamedUntilTheyCan) {
  Start(3);
  const uint64_t inode = Directory("d", "storage_class: 'sdd'");
  EXPECT_THAT(Verdict(), HasSubstr("degraded: below /d new data cannot be written"));
  ASSERT_EQ(SetPolicy(inode, "replicas: 4"), "");
  EXPECT_THAT(Verdict(), HasSubstr("degraded: below /d the policy asks for copies on 4 servers, and 3"));
  h_.StartServer(4);
  EXPECT_EQ(Verdict(), "healthy");
  ASSERT_EQ(SetPolicy(1, "replicas: 9"), "");
  EXPECT_EQ(Shown().health(), "unavailable");
}

TEST_F(HealthTest, ARackPolicyWarnsOfServersWithoutARack) {
  Start(3);
  Server(1).rack = "a";
  Server(2).rack = Server(3).rack = "";
  Directory("d", "failure_domain: 'rack'");
  EXPECT_THAT(Shown().warnings(), testing::Contains(HasSubstr("2 servers name no rack")));
  Server(2).rack = "b";
  Server(3).rack = "c";
  EXPECT_THAT(Shown().warnings(), testing::IsEmpty());
}

TEST_F(HealthTest, ANewServerAtTheAddressOfAMissingOneIsNamed) {
  Start(4);
  h_.StopServer(2);
  Server(4).address = Server(2).address;
  EXPECT_THAT(Shown().warnings(), testing::Contains(HasSubstr("cs4 has the address of cs2")));
}

TEST_F(HealthTest, OneBadPolicyIsFoundAmongMany) {
  Start(3);
  for (size_t i = 0; i < 3 * PolicyCensus::kPage; ++i) Directory(std::to_string(i), "replicas: 2");
  Directory("last", "replicas: 9");
  AdvanceSeconds(2);
  EXPECT_THAT(Verdict(), HasSubstr("below /last"));
  ASSERT_EQ(Shown().policies_size(), 3);
  EXPECT_EQ(Shown().policies(1).directories(), 3 * PolicyCensus::kPage);
}

TEST_F(HealthTest, AFullClusterIsUnavailable) {
  Start(3);
  for (const uint32_t id : {1, 2}) Server(id).disks[0].set_free_bytes(0);
  EXPECT_EQ(Shown().health(), "unavailable");
  EXPECT_THAT(Verdict(), HasSubstr("2 full"));
}

TEST_F(HealthTest, AHungDiskIsNamedAndGetsNoChunksOrCopies) {
  Start(4);
  Server(4).disks[0].set_hung_ms(21'000);
  WriteFiles(10);
  AdvanceSeconds(1);
  EXPECT_THAT(Verdict(), HasSubstr("degraded: cs4 disk /disk is hung"));
  EXPECT_EQ(Shown().servers(3).disks(0).state(), "hung");
  EXPECT_TRUE(HasEvent("disk.hung"));
  h_.StopServer(1);
  AdvanceSeconds(40);
  EXPECT_EQ(ListedOn(4), 0u);
  Server(4).disks[0].set_hung_ms(0);
  AdvanceSeconds(10);
  EXPECT_TRUE(HasEvent("disk.responding"));
  EXPECT_EQ(ListedOn(4), 10u);
}

TEST_F(HealthTest, HungDisksAreNotReportedAsFull) {
  Start(3);
  for (const uint32_t id : {1, 2}) Server(id).disks[0].set_hung_ms(21'000);
  EXPECT_EQ(Place({}, h_.core().servers().ForPlacement(""), 1).code(), StatusCode::kNoQuorum);
  EXPECT_EQ(Shown().health(), "unavailable");
}

TEST_F(HealthTest, AnUnreachableServerIsChosenLast) {
  Start(4);
  Server(4).unreachable = "refused";
  WriteFiles(10);
  ASSERT_EQ(SetPolicy(1, "scatter_width: 4"), "");
  WriteFiles(10);
  EXPECT_EQ(ListedOn(4), 0u);
  h_.StopServer(1);
  WriteFiles(1);
  EXPECT_EQ(ListedOn(4), 1u);
}

TEST_F(HealthTest, ALoopbackAddressIsAProblemOnceAClientIsElsewhere) {
  h_.on_register = [](uint32_t index, proto::Register* request) {
    request->set_host_id("here");
    request->set_data_address("127.0.0.1:" + std::to_string(index));
  };
  Start(3);
  Session* session = h_.core().sessions().Find(SessionId(client_->session));
  session->host = "192.0.2.7";
  session->host_id = "here";
  EXPECT_EQ(Verdict(), "healthy");
  session->host_id = "there";
  EXPECT_THAT(Verdict(), HasSubstr("the client at 192.0.2.7 is on another machine"));
}

TEST_F(HealthTest, APolicyEventNamesWhatChanged) {
  Start(3);
  const uint64_t inode = Directory("d", "replicas: 2");
  ASSERT_EQ(SetPolicy(inode, "replicas: 2 trash_seconds: 86400"), "");
  ASSERT_EQ(SetPolicy(inode, "trash_seconds: 0"), "");
  AdvanceSeconds(1);
  std::vector<std::string> texts;
  for (const NumberedEvent& event : EventsAfter(h_.core().txn(), 0, 100)) {
    if (event.record.kind() == "policy.changed") texts.push_back(event.record.text());
  }
  EXPECT_THAT(texts, testing::ElementsAre("the policy of /d: replicas=2 (was inherit)",
                                          "the policy of /d: trash=1d (was inherit)",
                                          "the policy of /d: replicas=inherit (was 2), trash=off (was 1d)"));
}

TEST_F(HealthTest, ADrainWithNowhereToGoNamesTheRuleInTheWay) {
  h_.on_register = [](uint32_t index, proto::Register* request) {
    if (index >= 3) request->set_host_id("twins");
  };
  Start(3);
  WriteFiles(1);
  EXPECT_THAT(Impact({1}).homeless_reason(), HasSubstr("no other server is without a copy"));
  h_.StartServer(4);
  AdvanceSeconds(1);
  EXPECT_EQ(Impact({1}).homeless_reason(), "");
  ASSERT_TRUE(Change(proto::SERVER_MAINTENANCE, 4, 600).ok());
  EXPECT_EQ(Impact({1}).homeless_reason(), "no other server can take a copy: cs4 is in maintenance");
  ASSERT_EQ(SetPolicy(1, "storage_class: 'ssd'"), "");
  EXPECT_THAT(Impact({1}).homeless_reason(), HasSubstr("storage class"));
  ASSERT_EQ(SetPolicy(1, "failure_domain: 'host'"), "");
  EXPECT_THAT(Impact({1}).homeless_reason(), HasSubstr("failure domain"));
}

TEST_F(HealthTest, CopiesOnOneHostAreReportedUntilTheyHaveMoved) {
  h_.on_register = [](uint32_t index, proto::Register* request) {
    if (index <= 2) request->set_host_id("twins");
  };
  Start(3);
  WriteFiles(1);
  ASSERT_EQ(SetPolicy(1, "failure_domain: 'host'"), "");
  AdvanceSeconds(1);
  EXPECT_THAT(Verdict(), HasSubstr("1 chunks violate their policy's failure domain ("));
  ASSERT_EQ(Fsck().size(), 1u);
  EXPECT_THAT(Fsck()[0], HasSubstr("/f0: its copies are in 2 of 3 failure domains"));
  h_.StartServer(4);
  AdvanceSeconds(15);
  EXPECT_EQ(Verdict(), "healthy");
  EXPECT_EQ(ListedOn(1) + ListedOn(2), 1u);
  EXPECT_TRUE(Fsck().empty());
}

TEST_F(HealthTest, TheHostDomainNeedsItsFeatureLevel) {
  Start(3);
  h_.core().parts().pipeline.Write([](MetaTxn* txn) { SetFeatureLevel(txn, kFirstFeatureLevel); });
  EXPECT_THAT(SetPolicy(1, "failure_domain: 'host'"), HasSubstr("cairn feature-level raise"));
  h_.core().parts().pipeline.Write([](MetaTxn* txn) { SetFeatureLevel(txn, kHostDomainFeatureLevel); });
  EXPECT_EQ(SetPolicy(1, "failure_domain: 'host'"), "");
}

TEST_F(HealthTest, ADrainIsHealthy) {
  Start(3);
  WriteFiles(1);
  h_.StartServer(4).copies_slowly = true;
  ASSERT_TRUE(Change(proto::SERVER_DRAIN, 1).ok());
  AdvanceSeconds(1);
  EXPECT_EQ(Shown().chunks_misplaced(), 1u);
  EXPECT_EQ(Verdict(), "healthy");
}

TEST_F(HealthTest, ItIsNotHealthyBeforeChunksWereCheckedAgainstANewPolicy) {
  Start(4);
  WriteFiles(1);
  ASSERT_EQ(SetPolicy(1, "replicas: 4"), "");
  EXPECT_EQ(Shown().health(), "degraded");
  AdvanceSeconds(5);
  EXPECT_EQ(Verdict(), "healthy");
}

TEST_F(HealthTest, ItIsNotHealthyWhileARestartedMasterMakesWritersWait) {
  Start(3);
  WriteFiles(1);
  h_.RestartMaster();
  EXPECT_THAT(Verdict(), HasSubstr("still being checked"));
  StartServers(3);
  EXPECT_THAT(Verdict(), HasSubstr("writes wait"));
  AdvanceSeconds(12);
  EXPECT_EQ(Verdict(), "healthy");
}

TEST_F(HealthTest, FsckListsEveryChunkThatLacksACopy) {
  Start(3);
  WriteFiles(260);
  EXPECT_TRUE(Fsck().empty());
  h_.StopServer(2);
  const std::vector<std::string> found = Fsck();
  ASSERT_EQ(found.size(), 260u);
  EXPECT_THAT(found[0], HasSubstr("/f0: 2 of 3 copies are current, cs2 is unreachable"));
  EXPECT_TRUE(Fsck(Directory("other", "")).empty());
}

TEST_F(HealthTest, FsckWaitsForALaggingReplicaButNotForever) {
  Start(3);
  h_.SealedFile(*client_, "catches up", 1000, {1, 2});
  EXPECT_TRUE(Fsck().empty());
  h_.server(3).copies_slowly = true;
  h_.SealedFile(*client_, "does not", 1000, {1, 2});
  EXPECT_EQ(Fsck().size(), 1u);
}

TEST_F(HealthTest, APreviewCountsTheWorkAndChangesNothing) {
  Start(4);
  WriteFiles(5);
  const auto more = Preview(1, "replicas: 4");
  EXPECT_EQ(more.problems_size(), 0);
  EXPECT_EQ(more.chunks_to_change(), 5u);
  EXPECT_EQ(more.bytes_to_copy(), 5000u);
  EXPECT_EQ(Preview(1, "replicas: 1").bytes_to_free(), 10'000u);
  EXPECT_EQ(Preview(1, "replicas: 3").chunks_to_change(), 0u);
  EXPECT_EQ(Preview(1, "replicas: 5").problems_size(), 1);
  EXPECT_EQ(Preview(Directory("other", ""), "replicas: 4").chunks(), 0u);
  for (uint32_t i = 1; i <= 4; ++i) Server(i).disks[0].set_free_bytes(2ULL << 30);  // for writes only
  EXPECT_THAT(Preview(1, "replicas: 4").DebugString(), HasSubstr("do not fit"));
  EXPECT_EQ(Shown().root_policy().replicas(), 3u);
}

TEST_F(HealthTest, AServerInMaintenanceCountsAsAwayWhileItStillRuns) {
  Start(3);
  WriteFiles(1);
  for (const uint32_t index : {4, 5}) h_.StartServer(index);
  EXPECT_EQ(Impact({2}).chunks_unwritable(), 0u);
  ASSERT_TRUE(Change(proto::SERVER_MAINTENANCE, 1, 3600).ok());
  EXPECT_EQ(Impact({2}).chunks_unwritable(), 1u);
  EXPECT_EQ(Impact({1}).chunks_unwritable(), 0u) << "it can be extended";
  EXPECT_EQ(Stopped(proto::SERVER_MAINTENANCE, 4), 0u);
}

TEST_F(HealthTest, RestartsInMaintenanceAreNotTakenForFlapping) {
  const auto restart_three_times = [&](uint32_t index) {
    for (int i = 0; i < 3; ++i) {
      h_.StopServer(index);
      h_.StartServer(index);
    }
  };
  Start(3);
  ASSERT_TRUE(Change(proto::SERVER_MAINTENANCE, 1, 3600).ok());
  restart_three_times(1);
  restart_three_times(2);
  EXPECT_THAT(Shown().warnings(), testing::Contains(HasSubstr("cs2 went down 3 times")));
  EXPECT_EQ(Shown().servers(0).downs_last_hour(), 0u);
}

TEST_F(HealthTest, AReloadOfDisksInMaintenanceKeepsEarlierDowns) {
  Start(3);
  h_.StopServer(1);
  h_.StartServer(1);
  ASSERT_TRUE(Change(proto::SERVER_MAINTENANCE, 1, 3600).ok());
  const auto same_process = h_.core().servers().Find(ServerId(1))->incarnation;
  h_.on_register = [&](uint32_t, proto::Register* request) {
    request->set_incarnation(same_process);
    request->mutable_disks(0)->set_storage_class("ssd");
  };
  h_.StopServer(1);
  h_.StartServer(1);
  h_.on_register = nullptr;
  EXPECT_EQ(Shown().servers(0).downs_last_hour(), 1u);
}

TEST_F(HealthTest, NoServerLeavesBesideAMaintenanceIfThatStopsNewWrites) {
  Start(3);
  ASSERT_TRUE(Change(proto::SERVER_MAINTENANCE, 1, 3600).ok());
  for (const auto action : {proto::SERVER_MAINTENANCE, proto::SERVER_DRAIN, proto::SERVER_REMOVE}) {
    EXPECT_EQ(Stopped(action, 2), 1u) << action;
    EXPECT_EQ(Stopped(action, 1), 0u) << action;
  }
  ASSERT_TRUE(Change(proto::SERVER_DRAIN, 1).ok());
  EXPECT_EQ(Stopped(proto::SERVER_MAINTENANCE, 2), 1u);
}

TEST_F(HealthTest, AnEvictedSessionKeepsItsLeasesUntilItsTermEnds) {
  Start(3);
  const InodeId inode(client_->Create(1, "f").entry().attr().inode());
  proto::EvictSessionRequest request;
  request.set_session(client_->session);
  EXPECT_EQ(h_.core().parts().session_admin.EvictSession(request).write_leases(), 1u);
  AdvanceSeconds(9);
  EXPECT_EQ(h_.core().leases().Writer(inode).value(), client_->session);
  AdvanceSeconds(2);
  EXPECT_EQ(h_.core().leases().Writer(inode).value(), 0u);
  EXPECT_EQ(FromProto(h_.core().parts().session_admin.EvictSession(request).status()).code(),
            StatusCode::kNotFound);
  EXPECT_TRUE(HasEvent("session.evicted"));
}

}  // namespace
}  // namespace cairn::master
