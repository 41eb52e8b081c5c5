// The sync of everything that chunkservers have.
#include "client/data/server_sync.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>

#include "client/client.h"
#include "tests/client/data/fake_cluster.h"

namespace cairn::client {
namespace {

using testing::FakeCluster;
using ::testing::HasSubstr;
using ::testing::Not;
using wire::MessageType;

constexpr int64_t kTimeoutMs = 60'000;

void MarkDown(FakeCluster& cluster, int number) {
  ServerEntry entry = *cluster.directory().Find(ServerId(static_cast<uint32_t>(number)));
  entry.alive = false;
  cluster.directory().Update({entry});
}

TEST(ServerSync, AsksEveryServerThatIsUp) {
  FakeCluster cluster;
  MarkDown(cluster, 3);
  const Status status = SyncServers(cluster.context(), kTimeoutMs);
  EXPECT_TRUE(status.ok()) << status.ToString();
  EXPECT_EQ(cluster.server(1).requests()[MessageType::kFlush], 1);
  EXPECT_EQ(cluster.server(2).requests()[MessageType::kFlush], 1);
  EXPECT_EQ(cluster.server(3).requests()[MessageType::kFlush], 0);
}

TEST(ServerSync, NamesThoseThatDidNotSyncAndWhy) {
  FakeCluster cluster({.servers = 4});
  cluster.server(2).Refuse(MessageType::kFlush, Status(StatusCode::kIoError, "EIO on fdatasync"));
  cluster.Kill(3);
  const Status status = SyncServers(cluster.context(), kTimeoutMs);
  EXPECT_EQ(status.code(), StatusCode::kIoError);
  EXPECT_THAT(status.message(), HasSubstr("cs2 ("));
  EXPECT_THAT(status.message(), HasSubstr("cs3 ("));
  EXPECT_THAT(status.message(), HasSubstr("EIO on fdatasync"));
  EXPECT_THAT(status.message(), Not(HasSubstr("cs4")));
}

TEST(ServerSync, ABrokenConnectionIsNoFailedSync) {
  FakeCluster cluster;
  cluster.server(2).Hold();
  auto synced = std::async(std::launch::async, [&] { return SyncServers(cluster.context(), kTimeoutMs); });
  EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.server(2).held() == 1; }));
  cluster.server(2).BreakConnections();
  cluster.server(2).Release();
  const Status status = synced.get();
  EXPECT_TRUE(status.ok()) << status.ToString();
}

TEST(ServerSync, AnOlderServerIsNotTakenForOneThatHasSynced) {
  FakeCluster cluster;
  cluster.server(2).SyncsNoDisks();
  const Status status = SyncServers(cluster.context(), kTimeoutMs);
  EXPECT_EQ(status.code(), StatusCode::kNotSupported);
  EXPECT_THAT(status.message(), HasSubstr("cs2 ("));
}

TEST(ServerSync, EndsWhenAServerGoesDownOrItsCallerIsInterrupted) {
  FakeCluster cluster;
  cluster.server(2).Hold();
  {
    const InterruptScope scope([&] { return cluster.server(2).held() == 1; });
    EXPECT_EQ(SyncServers(cluster.context(), kTimeoutMs).code(), StatusCode::kInterrupted);
  }
  auto synced = std::async(std::launch::async, [&] { return SyncServers(cluster.context(), kTimeoutMs); });
  EXPECT_TRUE(FakeCluster::Eventually([&] { return cluster.server(2).held() == 2; }));
  MarkDown(cluster, 2);
  EXPECT_EQ(synced.get().code(), StatusCode::kUnavailable);
}

}  // namespace
}  // namespace cairn::client
