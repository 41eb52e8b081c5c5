// The session over real sockets, against a master in this process that only echoes.
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <future>
#include <mutex>
#include <set>
#include <thread>

#include "client/client.h"
#include "client/session/session.h"
#include "common/net/control_connection.h"
#include "common/net/frame_server.h"

namespace cairn::client {
namespace {

// Answers hello, renewals, and every request with a log index equal to its number; but for those that are held.
class EchoMaster {
 public:
  EchoMaster()
      : server_({loop_.loop()}, {.socket_buffer_bytes = 0},
                [this](net::EventLoop* loop, net::Socket socket, std::string peer, std::shared_ptr<void> slot) {
                  Serve(loop, std::move(socket), std::move(peer), std::move(slot));
                }) {}
  ~EchoMaster() {
    thawed_ = true;
    thawed_.notify_all();
    loop_.Stop();
  }

  std::string Start() {
    std::promise<Status> started;
    loop_.loop()->Post([&] { started.set_value(server_.Start({"127.0.0.1", 0})); });
    EXPECT_TRUE(started.get_future().get().ok());
    return "127.0.0.1:" + std::to_string(server_.port());
  }

  static constexpr char kClusterId[] = "0123456789abcdef0123456789abcdef";
  std::atomic<bool> refuse_version{false};
  std::atomic<int> hellos{0};
  std::atomic<size_t> reply_bytes{0};  // of an attribute in each reply
  std::atomic<size_t> largest_request{0};
  std::atomic<bool> hold{false};           // requests are not answered
  std::atomic<int> held{0};                // how many there were
  std::atomic<bool> recall_follows{false};  // right behind each answer comes a recall of the inode with its number

  std::atomic<int> probes{0};
  std::atomic<int> goodbyes{0};
  std::atomic<bool> forget_sessions{false};

  // As one of several masters. It greets with `greeting`, unless the probe says that it does not lead.
  void SetRole(proto::MasterProbe probe, proto::MasterDirectory greeting) {
    OnLoop([&] {
      role_ = std::move(probe);
      greeting_ = std::move(greeting);
    });
  }
  void Announce(const proto::MasterDirectory& directory) {
    proto::MasterMessage out;
    *out.mutable_notice()->mutable_directory() = directory;
    OnLoop([&] {
      for (const auto& peer : peers_) {
        if (peer->connection != nullptr) Send(*peer->connection, out);
      }
    });
  }
  // As after SIGSTOP: the kernel still accepts connections and some bytes.
  void Freeze() {
    const auto frozen = std::make_shared<std::promise<void>>();
    loop_.loop()->Post([this, frozen] {
      frozen->set_value();
      thawed_.wait(false);
    });
    frozen->get_future().wait();
  }

  // To every session.
  void SendRecall(uint64_t inode) {
    loop_.loop()->Post([this, inode] {
      for (const auto& peer : peers_) {
        if (peer->connection != nullptr) Send(*peer->connection, Recall(inode));
      }
    });
  }

 private:
  struct Peer {
    std::shared_ptr<net::ControlConnection> connection;
  };

  void OnLoop(const std::function<void()>& work) {
    std::promise<void> done;
    loop_.loop()->Post([&] {
      work();
      done.set_value();
    });
    done.get_future().wait();
  }
  static proto::MasterMessage Recall(uint64_t inode) {
    proto::MasterMessage out;
    out.mutable_recall()->add_items()->set_inode(inode);
    return out;
  }
  static void Send(net::ControlConnection& connection, const proto::MasterMessage& message) {
    std::vector<std::byte> bytes(message.ByteSizeLong());
    ASSERT_TRUE(message.SerializeToArray(bytes.data(), static_cast<int>(bytes.size())));
    connection.Send(std::move(bytes));
  }

  void Serve(net::EventLoop* loop, net::Socket socket, std::string name, std::shared_ptr<void> slot) {
    auto peer = std::make_shared<Peer>();
    net::ControlConnection::Handler handler;
    handler.message = [this, peer](std::span<const std::byte> bytes) {
      proto::ClientMessage in;
      ASSERT_TRUE(in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
      largest_request = std::max(largest_request.load(), bytes.size());
      Answer(*peer->connection, in);
    };
    if (role_) {
      handler.probe = [this] {
        ++probes;
        std::vector<std::byte> bytes(role_->ByteSizeLong());
        role_->SerializeToArray(bytes.data(), static_cast<int>(bytes.size()));
        return bytes;
      };
    }
    handler.closed = [peer] { peer->connection.reset(); };
    peer->connection =
        net::ControlConnection::Start(loop, net::MakeTcpStream(std::move(socket)), std::move(name), &pool_, {}, std::move(handler), slot);
    peers_.push_back(peer);
  }

  void Answer(net::ControlConnection& connection, const proto::ClientMessage& in) {
    proto::MasterMessage out;
    if (in.has_hello()) {
      if (refuse_version) {
        return connection.End(Status(StatusCode::kVersionMismatch, "wire version 1 is not supported"));
      }
      if (role_ && !role_->leads()) return connection.End(Status(StatusCode::kUnavailable, "not the leader"));
      if (forget_sessions)
        out.mutable_hello_reply()->mutable_status()->set_code(static_cast<uint32_t>(StatusCode::kSessionUnknown));
      *out.mutable_hello_reply()->mutable_directory() = greeting_;
      out.mutable_hello_reply()->set_session(7);
      out.mutable_hello_reply()->set_cluster_id(kClusterId);
      // With a role, so long that no timeout of the session can stand in for the finder.
      out.mutable_hello_reply()->set_lease_ms(role_ ? 3'600'000 : 10'000);
      out.mutable_hello_reply()->set_incarnation(1);
      ++hellos;
    } else if (in.has_request()) {
      if (hold) {
        ++held;
        return connection.Consumed();
      }
      out.mutable_reply()->set_number(in.request().number());
      out.mutable_reply()->set_log_index(in.request().number());
      if (reply_bytes > 0) out.mutable_reply()->mutable_bytes()->set_value(std::string(reply_bytes, 'r'));
    } else if (in.has_renew()) {
      out.mutable_renew_reply()->set_number(in.renew().number());
    } else {
      ++goodbyes;
      if (role_ && !role_->leads()) return connection.End(Status(StatusCode::kUnavailable, "the master stops serving"));
      return connection.End(Status(StatusCode::kSessionUnknown, "it said goodbye"));
    }
    Send(connection, out);
    if (in.has_request() && recall_follows) Send(connection, Recall(in.request().number()));
    connection.Consumed();
  }

  net::BufferPool pool_{1 << 20};
  std::vector<std::shared_ptr<Peer>> peers_;  // of the loop's thread
  std::optional<proto::MasterProbe> role_;    // of the loop's thread
  proto::MasterDirectory greeting_;           // of the loop's thread
  std::atomic<bool> thawed_{false};
  net::EventLoopThread loop_{"echo"};
  net::FrameServer server_;
};

class Observer final : public SessionObserver {
 public:
  ResumeClaims Claims(bool) override { return {}; }
  void OnReply(const proto::Request&, const proto::Reply&, bool) override {
    std::lock_guard lock(mu_);
  }
  void OnRecall(const proto::Recall& recall) override {
    std::lock_guard lock(mu_);
    recalled_.insert(recall.items(0).inode());
    changed_.notify_all();
  }
  void OnReconfigured(const proto::Reconfigured&) override {}
  void OnServers(const google::protobuf::RepeatedPtrField<proto::ServerAddress>&) override {}
  void OnResumed(const proto::HelloReply&, bool, bool) override {}
  void OnSessionLost() override { ++sessions_lost; }

  std::atomic<int> sessions_lost{0};

  // Which thread handled the last reply.
  bool AwaitRecall(uint64_t inode) {
    std::unique_lock lock(mu_);
    return changed_.wait_for(lock, std::chrono::seconds(20), [&] { return recalled_.contains(inode); });
  }

 private:
  std::mutex mu_;
  std::condition_variable changed_;
  std::set<uint64_t> recalled_;
};

class FrameSession : public ::testing::Test {
 protected:
  std::string StartServer() { return service.Start(); }

  EchoMaster service;
  std::unique_ptr<MasterConnector> connector = MakeFrameConnector();
  Observer observer;
};

proto::Request Sync() {
  proto::Request request;
  request.mutable_sync();
  return request;
}

TEST_F(FrameSession, TheFirstAddressThatAnswersIsUsedAndABrokenStreamIsResumed) {
  const std::string address = StartServer();
  Session session({.masters = {"127.0.0.1:1", address}, .name = "test"}, connector.get(), &observer,
                  SystemClock::Get());
  ASSERT_TRUE(session.Start().ok());
  proto::Request request;
  request.mutable_sync();
  ASSERT_TRUE(session.Call(request).ok());
  session.BreakStream();
  auto reply = session.Call(request);
  ASSERT_TRUE(reply.ok()) << reply.status().ToString();
  EXPECT_EQ(reply->log_index(), 2u);
  EXPECT_EQ(service.hellos, 2);
  EXPECT_TRUE(session.LeasesValid());
  session.Stop(true);
}

TEST_F(FrameSession, AnAddressWhereNothingListensIsNamed) {
  Session session({.masters = {"127.0.0.1:1"}, .name = "test", .connect_timeout_ms = 300}, connector.get(),
                  &observer, SystemClock::Get());
  const Status status = session.Start();
  EXPECT_EQ(status.code(), StatusCode::kUnavailable);
  EXPECT_NE(status.message().find("127.0.0.1:1"), std::string::npos) << status.message();
}

TEST_F(FrameSession, ARefusedVersionIsFinal) {
  service.refuse_version = true;
  const std::string address = StartServer();
  Session session({.masters = {address}, .name = "test", .connect_timeout_ms = 20'000}, connector.get(),
                  &observer, SystemClock::Get());
  EXPECT_EQ(session.Start().code(), StatusCode::kVersionMismatch);
}

TEST_F(FrameSession, MessagesLongerThanAFrameArriveWhole) {
  const std::string address = StartServer();
  Session session({.masters = {address}, .name = "test"}, connector.get(), &observer, SystemClock::Get());
  ASSERT_TRUE(session.Start().ok());
  service.reply_bytes = 3 * net::kControlPartBytes + 17;
  proto::Request request;
  request.mutable_set_xattr()->set_value(std::string(2 * net::kControlPartBytes, 'q'));
  auto reply = session.Call(request);
  ASSERT_TRUE(reply.ok()) << reply.status().ToString();
  EXPECT_EQ(reply->bytes().value(), std::string(service.reply_bytes, 'r'));
  EXPECT_GT(service.largest_request, 2 * net::kControlPartBytes);
}

TEST_F(FrameSession, SomethingElseThatListensIsNoMaster) {
  net::EventLoopThread loop("other");
  net::FrameServer server({loop.loop()}, {}, [](net::EventLoop*, net::Socket socket, std::string, std::shared_ptr<void>) {
    const std::string greeting = "220 mail.example.org ESMTP, and so on and on";
    EXPECT_EQ(send(socket.fd(), greeting.data(), greeting.size(), 0), static_cast<ssize_t>(greeting.size()));
    std::this_thread::sleep_for(std::chrono::milliseconds(20));  // a reset would overtake it; either way it is refused
  });
  std::promise<Status> started;
  loop.loop()->Post([&] { started.set_value(server.Start({"127.0.0.1", 0})); });
  ASSERT_TRUE(started.get_future().get().ok());
  Session session({.masters = {"127.0.0.1:" + std::to_string(server.port())},
                   .name = "test",
                   .connect_timeout_ms = 300},
                  connector.get(), &observer, SystemClock::Get());
  EXPECT_EQ(session.Start().code(), StatusCode::kUnavailable);
  loop.Stop();
}

class WaitingCallers : public FrameSession {
 protected:
  void SetUp() override {
    session = std::make_unique<Session>(SessionOptions{.masters = {StartServer()}, .name = "test"}, connector.get(),
                                        &observer, SystemClock::Get());
    ASSERT_TRUE(session->Start().ok());
  }
  // A request that is not answered yet.
  std::future<Result<proto::Reply>> Ask() {
    service.hold = true;
    const int before = service.held;
    auto reply = std::async(std::launch::async, [this] { return session->Call(Sync()); });
    while (service.held == before) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    return reply;
  }

  std::unique_ptr<Session> session;
};

TEST_F(WaitingCallers, RecallsAreHeardWhoeverWaits) {
  service.SendRecall(1'000'001);  // nobody waits
  EXPECT_TRUE(observer.AwaitRecall(1'000'001));
  service.recall_follows = true;
  for (int i = 0; i < 200; ++i) {  // received together with an answer
    const auto reply = session->Call(Sync());
    ASSERT_TRUE(reply.ok());
    ASSERT_TRUE(observer.AwaitRecall(reply->log_index())) << i;
  }
  auto held = Ask();
  service.SendRecall(1'000'002);  // a caller waits
  EXPECT_TRUE(observer.AwaitRecall(1'000'002));
  session->Stop(false);
  EXPECT_EQ(held.get().status().code(), StatusCode::kCancelled);
}

TEST_F(WaitingCallers, WhatIsUnderWayIsAskedAgainWhenTheStreamBreaks) {
  for (int i = 0; i < 20; ++i) {
    auto held = Ask();
    service.hold = false;
    session->BreakStream();
    const auto reply = held.get();
    ASSERT_TRUE(reply.ok()) << reply.status().ToString();
    ASSERT_TRUE(session->Call(Sync()).ok());
  }
  EXPECT_EQ(service.hellos, 21);
}

TEST_F(WaitingCallers, AnInterruptionOrTheTimeLimitEndsTheWait) {
  service.hold = true;
  EXPECT_EQ(session->Call(Sync(), {.timeout_ms = 120}).status().code(), StatusCode::kTimeout);
  const InterruptScope scope([this] { return service.held == 2; });
  EXPECT_EQ(session->Call(Sync()).status().code(), StatusCode::kInterrupted);
}

TEST_F(WaitingCallers, OneThatWaitsForLongDoesNotKeepOthersFromTheirAnswers) {
  auto held = Ask();
  service.hold = false;
  for (int i = 0; i < 1'000; ++i) ASSERT_TRUE(session->Call(Sync()).ok());
  EXPECT_EQ(held.wait_for(std::chrono::seconds(0)), std::future_status::timeout);
  session->Stop(false);
  EXPECT_EQ(held.get().status().code(), StatusCode::kCancelled);
}

TEST_F(WaitingCallers, BreaksAndRecallsAmongManyCallersLoseNothing) {
  service.recall_follows = true;
  std::atomic<int> answered{0};
  std::atomic<bool> over{false};
  std::vector<std::thread> threads;
  for (int t = 0; t < 3; ++t) {
    threads.emplace_back([&] {
      for (int i = 0; i < 300; ++i) answered += session->Call(Sync()).ok();
    });
  }
  std::thread breaker([&] {
    while (!over) {
      session->BreakStream();
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
  });
  for (auto& thread : threads) thread.join();
  over = true;
  breaker.join();
  EXPECT_EQ(answered, 900);
}

TEST_F(FrameSession, RoundTripsFromSeveralThreadsAllArrive) {
  const std::string address = StartServer();
  Session session({.masters = {address}, .name = "test"}, connector.get(), &observer, SystemClock::Get());
  ASSERT_TRUE(session.Start().ok());
  std::vector<std::thread> threads;
  std::atomic<int> answered{0};
  for (int t = 0; t < 4; ++t) {
    threads.emplace_back([&] {
      for (int i = 0; i < 500; ++i) {
        proto::Request request;
        request.mutable_sync();
        answered += session.Call(request).ok();
      }
    });
  }
  for (auto& thread : threads) thread.join();
  EXPECT_EQ(answered, 2000);
  // For people: what one request costs when nothing else goes on.
  std::vector<double> micros;
  for (int i = 0; i < 1000; ++i) {
    proto::Request request;
    request.mutable_get_attr()->set_inode(1);
    const auto start = std::chrono::steady_clock::now();
    ASSERT_TRUE(session.Call(request).ok());
    micros.push_back(
        std::chrono::duration<double, std::micro>(std::chrono::steady_clock::now() - start).count());
  }
  std::sort(micros.begin(), micros.end());
  std::printf("round trip: p50 %.0f us, p99 %.0f us\n", micros[500], micros[990]);
}

// Three masters, of which the first leads in epoch 5.
class SeveralMasters : public ::testing::Test {
 protected:
  static constexpr uint64_t kLog = 77;

  void SetUp() override {
    for (EchoMaster& master : masters) addresses.push_back(master.Start());
    Lead(0, Directory(5));
    StandBy(1);
    StandBy(2);
  }
  proto::MasterDirectory Directory(uint64_t epoch, uint64_t log_id = kLog) const {
    proto::MasterDirectory directory;
    directory.set_log_id(log_id);
    directory.set_epoch(epoch);
    directory.mutable_addresses()->Assign(addresses.begin(), addresses.end());
    return directory;
  }
  static proto::MasterProbe Leading(const proto::MasterDirectory& directory) {
    proto::MasterProbe probe;
    probe.set_cluster_id(EchoMaster::kClusterId);
    probe.set_leads(true);
    *probe.mutable_directory() = directory;
    return probe;
  }
  void Lead(size_t master, const proto::MasterDirectory& directory) { masters[master].SetRole(Leading(directory), directory); }
  void StandBy(size_t master, const std::string& reason = "") {
    proto::MasterProbe probe = Leading(Directory(5));
    probe.set_leads(false);
    probe.set_reason(reason);
    masters[master].SetRole(probe, {});
  }
  Status Connect(std::vector<std::string> given) {
    const SessionOptions options{.masters = std::move(given), .name = "test"};
    session = std::make_unique<Session>(options, connector.get(), &observer, SystemClock::Get());
    return session->Start();
  }
  static bool Soon(const std::function<bool()>& holds) {
    for (int i = 0; i < 4'000; ++i) {
      if (holds()) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
    return false;
  }
  bool Follows(size_t master) {
    return Soon([&] { return session->leader() == addresses[master]; });
  }
  bool Reports(const std::string& text) {
    return Soon([&] { return session->State().find(text) != std::string::npos; });
  }

  std::array<EchoMaster, 3> masters;
  std::vector<std::string> addresses;
  std::unique_ptr<MasterConnector> connector = MakeFrameConnector();
  Observer observer;
  std::unique_ptr<Session> session;
};

TEST_F(SeveralMasters, TheAddressOfAStandbyIsEnough) {
  ASSERT_TRUE(Connect({addresses[2]}).ok());
  EXPECT_EQ(session->leader(), addresses[0]);
}

TEST_F(SeveralMasters, AConfirmedGoodbyeNeedsNoFurtherConnection) {
  ASSERT_TRUE(Connect({addresses[0]}).ok());
  session->Stop(true);
  EXPECT_EQ(masters[0].goodbyes, 1);
  EXPECT_EQ(masters[0].hellos, 1);
}

TEST_F(SeveralMasters, AnUnconfirmedGoodbyeGoesToTheNextLeader) {
  ASSERT_TRUE(Connect({addresses[0]}).ok());
  StandBy(0);
  Lead(1, Directory(6));
  session->Stop(true);
  EXPECT_EQ(masters[1].goodbyes, 1);
}

TEST_F(SeveralMasters, AGoodbyeThatArrivedUnconfirmedOpensNoNewSession) {
  ASSERT_TRUE(Connect({addresses[0]}).ok());
  masters[1].forget_sessions = true;
  StandBy(0);
  auto stopped = std::async(std::launch::async, [this] { session->Stop(true); });
  ASSERT_TRUE(Soon([&] { return masters[0].goodbyes == 1; }));
  Lead(1, Directory(6));
  stopped.get();
  EXPECT_EQ(masters[1].hellos, 1);
  EXPECT_EQ(observer.sessions_lost, 0);
}

TEST_F(SeveralMasters, AFrozenFirstAddressIsPassedOver) {
  masters[1].Freeze();
  ASSERT_TRUE(Connect({addresses[1], addresses[2]}).ok());
  EXPECT_EQ(session->leader(), addresses[0]);
}

TEST_F(SeveralMasters, AnIdleSessionLeavesAFrozenLeader) {
  ASSERT_TRUE(Connect({addresses[0]}).ok());
  masters[0].Freeze();
  ASSERT_TRUE(Soon([&] { return masters[1].probes >= 2; }));
  EXPECT_EQ(session->leader(), addresses[0]) << "it stays while nobody else leads";
  Lead(1, Directory(6));
  EXPECT_TRUE(Follows(1));
}

TEST_F(SeveralMasters, ACallThatIsBlockedInASendMovesToTheNextLeader) {
  ASSERT_TRUE(Connect({addresses[0]}).ok());
  masters[0].Freeze();
  Lead(2, Directory(6));
  proto::Request request;
  request.mutable_set_xattr()->mutable_value()->resize(24 << 20);  // more than the sockets hold
  EXPECT_TRUE(session->Call(std::move(request), {.timeout_ms = 20'000}).ok());
  EXPECT_EQ(session->leader(), addresses[2]);
}

TEST_F(SeveralMasters, ALowerEpochIsRefusedInProbesAndGreetings) {
  ASSERT_TRUE(Connect({addresses[0]}).ok());
  StandBy(0);
  Lead(1, Directory(4));
  session->BreakStream();
  ASSERT_TRUE(Reports("replaced by the leader of epoch 5"));
  EXPECT_EQ(masters[1].hellos, 0);

  masters[1].SetRole(Leading(Directory(6)), Directory(4));
  ASSERT_TRUE(Soon([&] { return masters[1].hellos >= 2; }));
  masters[1].forget_sessions = true;
  const int before = masters[1].hellos;
  ASSERT_TRUE(Soon([&] { return masters[1].hellos >= before + 3; }));
  EXPECT_FALSE(session->Connected());
  EXPECT_EQ(observer.sessions_lost, 0);

  Lead(2, Directory(1, kLog + 1));
  EXPECT_TRUE(Follows(2)) << "the epochs of a new log start again";
}

TEST_F(SeveralMasters, TheLeaderOfAnotherClusterIsIgnored) {
  ASSERT_TRUE(Connect({addresses[0]}).ok());
  proto::MasterProbe foreign = Leading(Directory(9));
  foreign.set_cluster_id(std::string(32, 'f'));
  masters[1].SetRole(foreign, Directory(9));
  StandBy(0);
  session->BreakStream();
  EXPECT_TRUE(Reports("another cluster"));
  EXPECT_EQ(masters[1].hellos, 0);
}

TEST_F(SeveralMasters, WithoutALeaderErrorsCarryTheReason) {
  ASSERT_TRUE(Connect({addresses[0]}).ok());
  masters[0].hold = true;
  const auto sent = session->Begin(Sync(), {.timeout_ms = 1});
  ASSERT_TRUE(Soon([&] { return masters[0].held == 1; }));
  StandBy(0, "no etcd quorum");
  session->BreakStream();
  ASSERT_TRUE(Reports("no etcd quorum"));
  for (const auto& reply : {session->Wait(*sent), session->Call(Sync(), {.timeout_ms = 1})})
    EXPECT_NE(reply.status().message().find("no etcd quorum"), std::string::npos) << reply.status().ToString();
  Lead(1, Directory(6));
  EXPECT_TRUE(session->Call(Sync()).ok());
}

TEST_F(SeveralMasters, AnAddedMasterIsLearned) {
  proto::MasterDirectory alone = Directory(5);
  alone.mutable_addresses()->DeleteSubrange(1, 2);
  Lead(0, alone);
  ASSERT_TRUE(Connect({addresses[0]}).ok());
  masters[0].Announce(Directory(5));
  ASSERT_TRUE(session->Call(Sync()).ok());
  masters[0].Freeze();
  Lead(2, Directory(6));
  EXPECT_TRUE(Follows(2));
}

TEST_F(SeveralMasters, ASessionSurvivesMigrationBothWays) {
  Lead(0, {});
  ASSERT_TRUE(Connect({addresses[0]}).ok());
  session->BreakStream();
  ASSERT_TRUE(session->Call(Sync()).ok());
  EXPECT_EQ(masters[0].probes, 0) << "a single master is not probed";

  StandBy(0);
  Lead(1, Directory(5));
  session->BreakStream();
  ASSERT_TRUE(Follows(1));

  StandBy(1);
  Lead(2, {});
  session->BreakStream();
  ASSERT_TRUE(Follows(2));
  masters[0].Freeze();
  session->BreakStream();
  EXPECT_TRUE(session->Call(Sync()).ok()) << "the single master's address is kept although it was never configured";
}

TEST_F(FrameSession, AMasterThatKnowsNoProbesCountsAsLeading) {
  const auto probe = discovery::ProbeMaster(StartServer(), 20'000, nullptr);
  ASSERT_TRUE(probe.ok());
  EXPECT_TRUE(probe->leads());
}

}  // namespace
}  // namespace cairn::client
