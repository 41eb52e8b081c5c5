// A single master under load writes one batch to its store while it builds the next.
#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "master/service/load_gauge.h"
#include "master/state/records.h"
#include "tests/master/core_fixture.h"
#include "tests/master/scripted_log.h"

namespace cairn::master {
namespace {

class WriteInFlightTest : public testing::Test {
 protected:
  void SetUp() override {
    client_->Hello();
    h_.core().log().SetWriter([this](std::function<void()> write) {
      write_ = std::move(write);
      return [this] { Write(); };
    });
    pipeline().OverlapLocalWrites(true);
  }
  CommitPipeline& pipeline() { return h_.core().parts().pipeline; }
  void Write() { std::exchange(write_, nullptr)(); }
  void Round() { EXPECT_TRUE(h_.core().RunOnce(0).ok()); }
  uint64_t Mkdir(const std::string& name) {
    proto::Request request;
    request.mutable_mkdir()->set_parent(kRoot);
    request.mutable_mkdir()->set_name(name);
    const uint64_t number = client_->Enqueue(request);
    Round();
    return number;
  }
  bool Stored(const std::string& name) {
    return LoadDentry(*h_.core().store().Latest(), kRootInode, name).has_value();
  }
  void UseScriptedLog() {
    log_.real = &h_.core().log();
    h_.NewTerm(&log_);
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
    const uint64_t session = std::exchange(client_, h_.NewClient())->session;
    client_->Hello(session);
    pipeline().OverlapLocalWrites(true);
  }

  ScriptedLog log_;
  Harness h_;
  std::shared_ptr<FakeClient> client_ = h_.NewClient();
  std::function<void()> write_;
};

TEST_F(WriteInFlightTest, EachReplyWaitsForItsOwnBatch) {
  const uint64_t first = Mkdir("a");
  const uint64_t second = Mkdir("b");
  EXPECT_TRUE(LoadDentry(h_.core().txn(), kRootInode, "a").has_value());
  EXPECT_FALSE(Stored("a") || client_->HasReply(first));
  Write();
  Round();
  EXPECT_TRUE(Stored("a") && client_->HasReply(first));
  EXPECT_FALSE(Stored("b") || client_->HasReply(second));
  Write();
  Round();
  EXPECT_TRUE(Stored("b") && client_->HasReply(second));
}

TEST_F(WriteInFlightTest, ASyncCoversTheBatchInFlight) {
  Mkdir("a");
  ASSERT_TRUE(pipeline().Sync().ok());
  Round();
  EXPECT_TRUE(Stored("a"));
  EXPECT_EQ(pipeline().durable_index(), pipeline().log_index());
}

TEST_F(WriteInFlightTest, ASyncIsRequestedOnceTheWaitersBatchIsWritten) {
  int requests = 0;
  h_.core().log().SetSyncRequest([&] { ++requests; });
  pipeline().WhenDurable(pipeline().NextIndex(), [] {});
  Mkdir("a");
  EXPECT_EQ(requests, 0);
  for (const char* name : {"b", "c"}) {
    Write();
    Mkdir(name);
    EXPECT_EQ(requests, 1);
  }
}

TEST_F(WriteInFlightTest, RoundsWaitForASlowDisk) {
  const uint64_t request = Mkdir("a");
  h_.clock().Advance(100 * kNanosPerMilli);
  Round();
  EXPECT_TRUE(client_->HasReply(request));
}

TEST_F(WriteInFlightTest, AFullDiskKeepsTheBatchAndItsOutput) {
  UseScriptedLog();
  pipeline().Put(Family::kMeta, "key", "older");
  const uint64_t first = Mkdir("a");
  ASSERT_TRUE(pipeline().local_write_in_flight());
  pipeline().Put(Family::kMeta, "key", "newer");
  log_.outcome = Status(StatusCode::kNoSpace, "full");
  const uint64_t second = Mkdir("b");
  EXPECT_FALSE(client_->HasReply(first) || client_->HasReply(second));
  log_.outcome = Status::Ok();
  Round();
  EXPECT_TRUE(Stored("a") && Stored("b"));
  EXPECT_TRUE(client_->HasReply(first) && client_->HasReply(second));
  EXPECT_EQ(log_.store().Latest()->Get(Family::kMeta, "key"), "newer");
}

TEST_F(WriteInFlightTest, AFailedWriteEndsTheTerm) {
  UseScriptedLog();
  const uint64_t request = Mkdir("a");
  log_.outcome = Status(StatusCode::kIoError, "broken");
  EXPECT_EQ(h_.core().RunOnce(0).code(), StatusCode::kIoError);
  EXPECT_FALSE(client_->HasReply(request));
}

TEST(LoadGaugeTest, OnlyConcurrentMessagesAreLoad) {
  LoadGauge gauge;
  const auto loaded_by = [&](int callers) {
    for (int round = 0; round < 500; ++round) {
      for (int i = 0; i < callers; ++i) gauge.Arrived(0);
      gauge.Served();
    }
    return gauge.Loaded(0);
  };
  EXPECT_FALSE(loaded_by(1));
  EXPECT_TRUE(loaded_by(4));
  EXPECT_FALSE(gauge.Loaded(10 * kNanosPerSecond));
  EXPECT_FALSE(loaded_by(1));
}

}  // namespace
}  // namespace cairn::master
