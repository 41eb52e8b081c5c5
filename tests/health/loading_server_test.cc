#include <gtest/gtest.h>

#include "common/clock.h"
#include "master/servers/server_registry.h"

namespace cairn::master {
namespace {

TEST(LoadingServerTest, RepairWaitsOnlyWhileItAdvancesAndForAnHourAtMost) {
  ServerRegistry servers{ServerRegistry::Options()};
  servers.AddKnown(ServerId(1), {}, 0);
  ServerInfo& server = *servers.Find(ServerId(1));
  const auto awaited_until_s = [&](int64_t now_s, uint64_t steps) {
    proto::LoadingProgress progress;
    progress.set_steps(steps);
    ServerRegistry::NoteLoading(server, progress, now_s * kNanosPerSecond);
    return server.loading.until_ns / kNanosPerSecond;
  };
  EXPECT_EQ(awaited_until_s(10, 0), 70);
  EXPECT_EQ(awaited_until_s(20, 5), 80);
  EXPECT_EQ(awaited_until_s(70, 5), 80) << "its disk hangs";
  EXPECT_EQ(awaited_until_s(3600, 1), 3610) << "it has started again";
  servers.Accept(server.id, {}, nullptr, 4000 * kNanosPerSecond);
  EXPECT_EQ(awaited_until_s(4001, 2), 0) << "a late notice";
  servers.MarkDown(server, 5000 * kNanosPerSecond);
  EXPECT_EQ(awaited_until_s(5000, 0), 5060);
}

}  // namespace
}  // namespace cairn::master
