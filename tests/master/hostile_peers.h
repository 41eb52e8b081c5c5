// A master's core with a few files and honest peers, to which a client, a chunkserver and an administrator talk nonsense. What must not
// happen is a failure of GoogleTest. Driven by a seed (core_fuzz_test.cc) or by libFuzzer (tests/fuzz/master_fuzz.cc).
// Thread-safety: none.
#pragma once

#include "common/features.h"
#include "common/log.h"
#include "master/admin/admin_browse.h"
#include "master/state/fsck.h"
#include "tests/fuzz/composer.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {

class HostileClient final : public SessionChannel {
 public:
  explicit HostileClient(fuzz::Composer* composer) : composer_(*composer) {}
  void Send(proto::MasterMessage message) override {
    composer_.Learn(message);
    if (message.has_reply() && CodeOf(message.reply()) == StatusCode::kOk) ++carried_out;
  }
  void Close(const Status&) override { closed = true; }
  bool closed = false;
  static inline uint64_t carried_out = 0;  // requests, of all of them

 private:
  fuzz::Composer& composer_;
};

class HostileServer final : public ServerChannel {
 public:
  explicit HostileServer(fuzz::Composer* composer) : composer_(*composer) {}
  void Send(proto::MasterToChunkserver message) override { composer_.Learn(message); }
  void Close(const Status&) override { closed = true; }
  bool closed = false;

 private:
  fuzz::Composer& composer_;
};

class HostilePeers {
 public:
  explicit HostilePeers(fuzz::Composer* composer) : composer_(*composer) {
    SetLogLevel("error");
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
    a_->Hello();
    b_->Hello();
    // A tree for them to break.
    for (const char* name : {"a", "b"}) h_.SealedFile(*a_, name);
    proto::Request request;
    request.mutable_mkdir()->set_parent(kRoot);
    request.mutable_mkdir()->set_name("d");
    request.mutable_mkdir()->set_mode(0755);
    composer_.Learn(a_->Call(std::move(request)));
    h_.SealedFile(*a_, "c");
  }

  void ClientSays(proto::ClientMessage message) {
    ConnectClient();
    h_.core().inbox().Push(SessionMessageEvent{client_, std::make_shared<proto::ClientMessage>(std::move(message))});
    h_.Settle();
  }
  void ClientTalks() {
    ConnectClient();
    proto::ClientMessage message;
    if (composer_.Below(10) == 0) {
      composer_.Fill(&message);
    } else {
      composer_.Fill(message.mutable_request());
      if (composer_.Below(200) != 0) {
        message.mutable_request()->set_number(next_number_++);
        message.mutable_request()->set_acked_through(0);
      }
      if (composer_.Below(4) != 0) *message.mutable_request()->mutable_credentials() = Root();
    }
    ClientSays(std::move(message));
  }

  void ServerSays(proto::ChunkserverMessage message) {
    // A foreign history mark is meant to stop the master (tests/recovery/history_gate_test.cc).
    if (message.has_register_()) message.mutable_register_()->clear_history();
    ConnectServer();
    h_.core().inbox().Push(ServerMessageEvent{server_, std::make_shared<proto::ChunkserverMessage>(std::move(message))});
    h_.Settle();
  }
  void ServerTalks() {
    ConnectServer();
    proto::ChunkserverMessage message;
    composer_.Fill(&message);
    ServerSays(std::move(message));
  }

  void AdministratorTalks() {
    TestMaster& core = h_.core();
    const auto ask = [&](auto request, auto answer) {
      composer_.Fill(&request);
      composer_.Learn(answer(request));
    };
    ask(proto::SetServerRequest(), [&](const auto& request) { return core.parts().topology_admin.SetServer(request); });
    ask(proto::ChangeDiskRequest(), [&](const auto& request) { return core.parts().topology_admin.ChangeDisk(request); });
    ask(proto::LogLevelRequest(), [&](const auto& request) { return core.parts().topology_admin.ChangeLogLevel(request); });
    ask(proto::ChangeServerRequest(), [&](const auto& request) {
      proto::ChangeServerResponse response;
      std::string outcome;
      if (core.parts().server_admin.CheckServerChange(request).ok()) (void)core.parts().server_admin.ApplyServerChange(request, {}, &outcome);
      return response;
    });
    ask(proto::ServerChunksRequest(), [&](const auto& request) {
      proto::ServerChunksResponse response;
      core.parts().server_admin.ExplainServerChunks(request, &response);
      return response;
    });
    ask(proto::BrowseRequest(), [&](const auto& request) {
      proto::BrowseResponse response;
      (void)BrowseSnapshot(core.txn(), request, &response);
      return response;
    });
    ask(proto::FsckRequest(), [&](const auto& request) {
      auto page = CheckPage(core.txn(), InodeId(request.inode()), request.cursor(), request.max_items());
      return page.ok() ? *page : proto::FsckResponse();
    });
    const auto later = [this](const google::protobuf::Message& response) { composer_.Learn(response); };
    proto::FsckReplicasRequest replicas;
    composer_.Fill(&replicas);
    core.parts().replica_checker.CheckReplicas(replicas, later);
    proto::ExplainChunkRequest chunk;
    composer_.Fill(&chunk);
    core.parts().chunk_admin.ExplainChunk(chunk, later);
    ask(proto::LossesRequest(), [&](const auto& request) { return core.parts().loss_admin.AnswerLosses(request); });
    ask(proto::RollbacksRequest(), [&](const auto& request) { return core.parts().rollback_admin.AnswerRollbacks(request); });
    ask(proto::RestoreChangesRequest(), [&](const auto& request) { return core.parts().metadata_admin.AnswerRestoreChanges(request); });
    proto::QuarantineRequest quarantine;
    composer_.Fill(&quarantine);
    core.parts().quarantine_admin.AnswerQuarantine(quarantine, later);
    proto::AcceptLossRequest loss;
    composer_.Fill(&loss);
    core.parts().chunk_admin.AcceptLoss(loss, later);
    h_.Settle();
  }

  void TimePasses() { h_.Advance(static_cast<int64_t>(composer_.Below(3'000))); }

  void HostileOnesLeave() {
    if (client_ != nullptr) h_.core().inbox().Push(SessionClosedEvent{std::exchange(client_, nullptr)});
    if (server_ != nullptr) h_.core().inbox().Push(ServerClosedEvent{std::exchange(server_, nullptr)});
  }

  // Most of what is left after a while would be ids of files that are gone.
  void MakeSomethingNew() {
    proto::Request request;
    request.mutable_create()->set_parent(kRoot);
    request.mutable_create()->set_name("f" + std::to_string(made_++));
    request.mutable_create()->set_mode(0644);
    asked_.push_back(a_->Send(std::move(request)));
    if (!a_->replies.empty()) composer_.Learn(a_->replies.rbegin()->second);
  }

  // Whoever holds a lease and is silent may keep others waiting until its term is over, and no longer.
  void EverybodyIsAnswered() {
    h_.Advance(kLongestWaitMs);
    for (const uint64_t number : asked_) ASSERT_TRUE(a_->HasReply(number)) << "request " << number << " waits for ever";
    OthersAreServed();
    MetadataIsConsistent();
  }

  void OthersAreServed() {
    proto::Request request;
    request.mutable_get_attr()->set_inode(kRoot);
    const uint64_t number = b_->Send(std::move(request));
    // The hostile client may have the root's write lease, as a mount with write-behind does.
    if (h_.core().leases().Writer(InodeId(kRoot))) h_.Advance(kLongestWaitMs);
    EXPECT_EQ(CodeOf(b_->Wait(number)), StatusCode::kOk);
  }

  void MetadataIsConsistent() {
    std::string cursor;
    do {
      const auto page = CheckPage(h_.core().txn(), InodeId(kRoot), cursor, 10'000);
      ASSERT_TRUE(page.ok()) << page.status().ToString();
      for (const proto::FsckProblem& problem : page->problems()) ADD_FAILURE() << problem.ShortDebugString();
      cursor = page->cursor();
    } while (!cursor.empty());
  }

 private:
  static constexpr int64_t kLongestWaitMs = 60'000;

  // Each unless its stream stands.
  void ConnectClient() {
    if (client_ != nullptr && !client_->closed) return;
    if (client_ != nullptr) h_.core().inbox().Push(SessionClosedEvent{client_});
    next_number_ = 1;
    client_ = std::make_shared<HostileClient>(&composer_);
    auto message = std::make_shared<proto::ClientMessage>();
    message->mutable_hello()->set_wire_version(wire::kWireVersion);
    message->mutable_hello()->set_client_name("hostile");
    h_.core().inbox().Push(SessionMessageEvent{client_, std::move(message)});
    h_.Settle();
  }

  void ConnectServer() {
    if (server_ != nullptr && !server_->closed) return;
    if (server_ != nullptr) h_.core().inbox().Push(ServerClosedEvent{server_});
    server_ = std::make_shared<HostileServer>(&composer_);
    auto message = std::make_shared<proto::ChunkserverMessage>();
    proto::Register* request = message->mutable_register_();
    request->set_max_feature_level(kMaxFeatureLevel);
    request->set_wire_version(wire::kWireVersion);
    request->set_server_uuid(Uuid{1, 1000}.ToString());
    request->set_data_address("10.0.0.99:9410");
    request->set_host_id("hostile");
    request->set_cluster_id(h_.core().cluster_id());
    h_.core().inbox().Push(ServerMessageEvent{server_, std::move(message)});
    h_.Settle();
  }

  fuzz::Composer& composer_;
  Harness h_;
  const std::shared_ptr<FakeClient> a_ = h_.NewClient();
  const std::shared_ptr<FakeClient> b_ = h_.NewClient();
  uint64_t made_ = 0;
  std::vector<uint64_t> asked_;
  std::shared_ptr<HostileClient> client_;
  uint64_t next_number_ = 1;  // of its requests
  std::shared_ptr<HostileServer> server_;
};

}  // namespace cairn::master
