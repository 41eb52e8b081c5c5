// A partition leaves the writer with one chunkserver, and the master with two: the writer is refused, its
// lease ends by its own clock, the others go on, and after healing there is one history, as the checker says.
#include <gtest/gtest.h>

#include <cstring>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/load/load_process.h"
#include "tests/cluster/machines.h"

namespace cairn::cluster_test {
namespace {

TEST(Minority, TheWriterIsRefusedTheMajorityGoesOnAndHistoryIsOne) {
  if (const std::string why = Machines::WhyNot(); !why.empty()) GTEST_SKIP() << why;
  Machines::Options options;
  options.master_flags = {"--session-lease-ms", "2000", "--write-timeout-ms", "3000",
                          "--repair-grace-ms",  "3000"};
  auto machines = Machines::Start(options);
  ASSERT_NE(machines, nullptr);
  const std::string writer = machines->Mount("m1", "write_timeout_ms=3000,request_timeout_ms=6000");
  const std::string other = machines->Mount("m2");
  ASSERT_FALSE(writer.empty() || other.empty());
  LoadProcess load("cairn-stream-load", {});
  const int64_t start = NowMillis();
  const auto show = [&](const std::string& what) { Figure(std::to_string(NowMillis() - start) + " ms: " + what); };
  const auto write = [&](const std::string& mount, const std::string& value) {
    const int error = std::stoi(load.Say("write " + mount + " " + value));
    show((mount == writer ? "m1 writes " : "m2 writes ") + value + ": " + std::strerror(error));
    return error == 0;
  };
  // The value, or -errno.
  const auto read = [&](const std::string& mount) {
    const int value = std::stoi(load.Say("read " + mount));
    show((mount == writer ? "m1 reads: " : "m2 reads: ") + (value < 0 ? std::strerror(-value) : std::to_string(value)));
    return value;
  };
  ASSERT_EQ(WriteFile(other + "/cached", "old", /*sync=*/true), 0);
  ASSERT_EQ(ReadFile(writer + "/cached"), "old");
  EXPECT_TRUE(write(writer, "1"));
  EXPECT_EQ(read(other), 1);
  EXPECT_TRUE(write(writer, "2"));  // the lease is the writer's

  const std::vector<std::string> minority = {"m1", "cs1"};
  const std::vector<std::string> majority = {"master", "cs2", "cs3", "m2"};
  for (const std::string& one : minority) {
    for (const std::string& two : majority) {
      machines->Drop(one, two);
      machines->Drop(two, one);
    }
  }
  show("m1 and cs1 are cut off from master, cs2, cs3 and m2");
  EXPECT_FALSE(write(writer, "3")) << "a write was confirmed by a minority";
  const int blind = read(writer);
  EXPECT_TRUE(blind < 0 || blind == 2 || blind == 3) << blind;

  EXPECT_EQ(read(other), 2);
  EXPECT_TRUE(write(other, "4"));
  EXPECT_EQ(read(other), 4);
  EXPECT_LT(read(writer), 0) << "the writer's side still reads";
  // Nothing has failed for this file, and no recall reaches m1: only its own clock keeps it from answering out of its cache.
  EXPECT_EQ(WriteFile(other + "/cached", "new", /*sync=*/true), 0);
  const std::string cached = ReadFile(writer + "/cached");
  show("m2 changes a file that m1 has cached; m1 reads: " + cached);
  EXPECT_TRUE(cached.starts_with("errno: ")) << cached;

  machines->HealNetwork();
  EXPECT_EQ(machines->WaitHealthy(60'000), "");
  show("healed and healthy");
  // The refused write was fenced before the majority wrote: it must not come to light behind that.
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(read(other), 4);
    EXPECT_EQ(read(writer), 4);
  }
  EXPECT_EQ(ReadFile(writer + "/cached"), "new");
  EXPECT_TRUE(write(writer, "5"));
  EXPECT_EQ(read(other), 5);
  const std::string history = load.Say("history");
  EXPECT_EQ(history, "ok");
  Figure("the checker of linearizability: " + history);
}

}  // namespace
}  // namespace cairn::cluster_test
