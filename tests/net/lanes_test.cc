#include <gtest/gtest.h>

#include <future>
#include <optional>
#include <set>
#include <thread>

#include "common/cpu_limit.h"
#include "common/net/data_client.h"
#include "tests/net/test_server.h"

namespace cairn::net {
namespace {

class LanesTest : public testing::Test {
 protected:
  enum class Fault : uint8_t { kNone, kStall, kClose };
  struct Ended {
    StatusCode code;
    std::thread::id thread;
  };

  void Connect(bool at_any_rate = true) {
    client_ = std::make_unique<DataClient>(home_.loop(),
                                           DataClientOptions{.lanes = 4, .lanes_at_any_rate = at_any_rate});
    home_thread_ = Push().get().thread;
    if (!at_any_rate) return;
    std::set<std::thread::id> threads{home_thread_};
    for (int i = 0; i < 100'000 && threads.size() < 5; ++i) threads.insert(Push().get().thread);
    ASSERT_EQ(threads.size(), 5U);
  }

  std::future<Ended> Push(size_t bytes = 1000) {
    const auto ended = std::make_shared<std::promise<Ended>>();
    client_->CallBulk(peer_, wire::MessageType::kPush, {}, SharedBytes::Own(wire::Bytes(bytes)),
                      Now() + 60 * kNanosPerSecond,
                      [ended](const Status& status, std::span<const std::byte>, const SharedBytes&) {
                        ended->set_value({status.code(), std::this_thread::get_id()});
                      });
    return ended->get_future();
  }

  void Serve(FrameConnection& connection, const Frame& frame) {
    if (ordered_ == nullptr) ordered_ = &connection;
    const Fault fault = ordered_ == &connection ? Fault::kNone : fault_.load();
    if (fault == Fault::kClose) return connection.Close({StatusCode::kCancelled, "test"});
    if (fault == Fault::kStall) return stalled_.set_value();
    if (frame.header.type == static_cast<uint8_t>(wire::MessageType::kHello))
      return TestServer::AnswerHello(connection, frame, {1, 2}, ServerId(7));
    connection.Send(frame.header.type | wire::kReplyBit, frame.header.request_id, {}, {});
  }

  void ExpectTakeOverAfter(Fault fault) {
    Connect();
    fault_ = fault;
    const Ended ended = Push().get();
    EXPECT_EQ(ended.code, StatusCode::kOk);
    EXPECT_EQ(ended.thread, home_thread_);
    EXPECT_FALSE(client_->UsesLanes(peer_.server));
  }

  static int64_t Now() { return SystemClock::Get()->NowNanos(); }

  std::atomic<Fault> fault_ = Fault::kNone;
  std::promise<void> stalled_;
  FrameConnection* ordered_ = nullptr;
  TestServer server_{[this](FrameConnection& connection, const Frame& frame) { Serve(connection, frame); }};
  const Peer peer_{ServerId(7), server_.address()};
  EventLoopThread home_;
  std::thread::id home_thread_;
  std::unique_ptr<DataClient> client_;
};

TEST_F(LanesTest, LittleDataStaysOnOneConnection) {
  Connect(/*at_any_rate=*/false);
  for (int i = 0; i < 100; ++i) EXPECT_EQ(Push().get().thread, home_thread_);
}

TEST_F(LanesTest, TheOrderedConnectionRepeatsWhatStalls) { ExpectTakeOverAfter(Fault::kStall); }

TEST_F(LanesTest, TheOrderedConnectionRepeatsWhatBreaks) { ExpectTakeOverAfter(Fault::kClose); }

TEST_F(LanesTest, ProgressLoadAndDisconnectCoverLanes) {
  Connect();
  const int64_t before_ns = Now();
  Push().get();
  EXPECT_GE(client_->ProgressNanos(peer_.server, Now()), before_ns);
  fault_ = Fault::kStall;
  auto waiting = Push(0);
  stalled_.get_future().wait();
  EXPECT_EQ(client_->Outstanding(peer_.server).requests, 1U);
  client_->Disconnect(peer_.server, "test");
  EXPECT_EQ(waiting.get().code, StatusCode::kCancelled);
}

TEST_F(LanesTest, TheEndCancelsWhatWaits) {
  Connect();
  fault_ = Fault::kStall;
  auto waiting = Push(0);
  client_.reset();
  EXPECT_EQ(waiting.get().code, StatusCode::kCancelled);
}

TEST_F(LanesTest, IdleConnectionsAreClosedAndOpenedAgain) {
  Connect();
  for (int i = 0; i < 600 && server_.closed < 4; ++i)
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  EXPECT_EQ(server_.closed, 4);
  EXPECT_NE(Push().get().thread, home_thread_);
}

TEST(CpuLimitTest, FollowsTheLowestQuotaOfTheControlGroups) {
  const auto root = std::filesystem::path(testing::TempDir()) / Uuid::Random().ToString();
  const auto write = [&](const char* path, const char* text) {
    std::filesystem::create_directories((root / path).parent_path());
    std::ofstream(root / path) << text;
  };
  write("proc/self/cgroup", "0::/a/b\n");
  write("sys/fs/cgroup/a/b/cpu.max", "max 100000\n");
  EXPECT_EQ(WithinCpuQuota(32, root), 32U);
  write("sys/fs/cgroup/a/cpu.max", "450000 100000\n");
  EXPECT_EQ(WithinCpuQuota(32, root), 5U);
  EXPECT_EQ(WithinCpuQuota(2, root), 2U);
  write("proc/self/cgroup", "3:cpu,cpuacct:/a\n");
  write("sys/fs/cgroup/cpu/a/cpu.cfs_period_us", "100000\n");
  write("sys/fs/cgroup/cpu/a/cpu.cfs_quota_us", "-1\n");
  EXPECT_EQ(WithinCpuQuota(32, root), 32U);
  write("sys/fs/cgroup/cpu/a/cpu.cfs_quota_us", "10000\n");
  EXPECT_EQ(WithinCpuQuota(32, root), 1U);
  std::filesystem::remove_all(root);
}

}  // namespace
}  // namespace cairn::net
