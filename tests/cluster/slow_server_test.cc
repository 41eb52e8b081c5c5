// A chunkserver that is slow, not dead: behind a link of 100 Mbit/s, while programs write faster than that.
//
// Asserted: no error, what was written is what is read, and in the end the slow server has its copies. The longest calls are printed: other
// programs run beside this.
#include <gtest/gtest.h>

#include "tests/cluster/load/load_process.h"
#include "tests/cluster/machines.h"

namespace cairn::cluster_test {
namespace {

constexpr int64_t kLoadMs = 120'000;

std::string ResultOf(LoadProcess& load, const std::string& id) {
  std::string result;
  WaitUntil([&] { return (result = load.Say("result " + id)) != "pending"; }, kLoadMs);
  return result;
}

TEST(SlowServer, HoldsNobodyUpAndGetsItsCopiesInTheEnd) {
  if (const std::string why = Machines::WhyNot(); !why.empty()) GTEST_SKIP() << why;
  if (RunProgram({"sh", "-c", "command -v tc"}).exit_code != 0) GTEST_SKIP() << "tc is not installed";
  Machines::Options options;
  options.disk_mib = 1024;
  auto machines = Machines::Start(options);
  ASSERT_NE(machines, nullptr);
  const std::string mount = machines->Mount("m1");
  ASSERT_FALSE(mount.empty());
  LoadProcess load("cairn-call-load", {});
  const std::string bytes = std::to_string(48 << 20);  // one chunk
  const auto run = [&](const std::string& id, int pace, int rounds) {
    EXPECT_EQ(load.Say("begin " + id + " stream " + mount + "/" + id + " " + bytes + " 7 " + std::to_string(pace) + " " + std::to_string(rounds)), "begun");
    const std::string result = ResultOf(load, id);
    EXPECT_TRUE(result.starts_with("ok ")) << result;
    Figure(id + ": longest write() in ms, MB/s: " + result);
  };
  const int rounds = LongTests() ? 40 : 8;
  run("all-fast", 240, rounds);
  // Each time by a mount that knows neither the bytes nor who is slow.
  for (int slow = 0; slow <= 3; ++slow) {
    const std::string server = "cs" + std::to_string(slow);
    const std::string reader = machines->Mount("m" + std::to_string(2 + slow));
    ASSERT_FALSE(reader.empty());
    if (slow != 0) machines->Limit(server, 100);
    EXPECT_EQ(load.Say("begin timed timed " + reader + "/all-fast " + bytes + " 7"), "begun");
    const std::string result = ResultOf(load, "timed");
    EXPECT_TRUE(result.starts_with("ok ")) << result;
    Figure((slow == 0 ? "nobody" : server) + " slow: longest read() in ms, MB/s: " + result);
    if (slow != 0) machines->Limit(server, 0);
  }
  machines->Limit("cs3", 100);
  run("one-slow", 0, rounds);
  run("one-slow-steady", 240, rounds);  // 31 MB/s, two and a half times what the link takes
  // What it lacks was read from the others, and is brought to it when nobody waits for that.
  machines->Limit("cs3", 0);
  const int64_t healed = NowMillis();
  EXPECT_EQ(machines->WaitHealthy(120'000), "");
  Figure("healthy ms after the link was fast again: " + std::to_string(NowMillis() - healed));
  for (const char* id : {"one-slow", "one-slow-steady"}) {
    EXPECT_EQ(load.Say("begin read read " + mount + "/" + id + " " + bytes + " 7"), "begun");
    EXPECT_EQ(ResultOf(load, "read"), "ok") << id;
  }
}

}  // namespace
}  // namespace cairn::cluster_test
