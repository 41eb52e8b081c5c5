// Reads and repairs over a full link with a deep queue. Bytes and errors are asserted, times are not.
#include <gtest/gtest.h>

#include <future>
#include <sstream>

#include "tests/cluster/load/load_process.h"
#include "tests/cluster/machines.h"
#include "tests/cluster/shaped_link.h"

namespace cairn::cluster_test {
namespace {

class FullLink : public testing::Test {
 protected:
  static constexpr uint64_t kFiles = 8;
  static constexpr uint64_t kFileBytes = 3 << 20;
  static constexpr ShapedLink::Shape kShape{.mbit = 30, .queue_ms = 10'000};

  void SetUp() override {
    if (const std::string why = Machines::WhyNot(); !why.empty()) GTEST_SKIP() << why;
    machines_ = Machines::Start({.disk_mib = 1024, .chunkserver_flags = {"--no-local-reads"}});
    ASSERT_NE(machines_, nullptr);
  }

  // Runs "write" or "read" on all files at once.
  static void OnAllFiles(const std::string& verb, const std::string& mount) {
    ASSERT_FALSE(mount.empty());
    LoadProcess load("cairn-call-load", {});
    for (uint64_t i = 0; i < kFiles; ++i) {
      std::ostringstream line;
      line << "begin " << i << ' ' << verb << ' ' << mount << '/' << i << ' ' << kFileBytes << ' ' << i;
      ASSERT_EQ(load.Say(line.str()), "begun");
    }
    for (uint64_t i = 0; i < kFiles; ++i) {
      std::string result;
      WaitUntil([&] { return (result = load.Say("result " + std::to_string(i))) != "pending"; }, 120'000);
      EXPECT_EQ(result, "ok") << verb << " of file " << i;
    }
  }

  // Runs `work`, and returns the most bytes that were seen queued in front of `node`. Renewals, recalls and
  // heartbeats wait behind those.
  static uint64_t LongestQueue(const std::string& node, const std::function<void()>& work) {
    const auto running = std::async(std::launch::async, work);
    uint64_t longest = 0;
    while (running.wait_for(std::chrono::milliseconds(200)) != std::future_status::ready) {
      const RunResult shown = RunProgram({"tc", "-json", "-stats", "qdisc", "show", "dev", "v-" + node});
      longest = std::max(longest, nlohmann::json::parse(shown.out).at(0).at("backlog").get<uint64_t>());
    }
    Figure("longest queue, KiB: " + std::to_string(longest >> 10));
    return longest;
  }

  std::unique_ptr<Machines> machines_;
};

TEST_F(FullLink, ReadersGetEachByteOnceAndKeepTheQueueShort) {
  OnAllFiles("write", machines_->Mount("m1"));
  const std::string mount = machines_->Mount("m2");
  const ShapedLink link(*machines_, "m2", kShape);
  EXPECT_LE(LongestQueue("m2", [&] { OnAllFiles("read", mount); }), 5u << 20);
  EXPECT_GE(link.received_bytes(), kFiles * kFileBytes);
  EXPECT_LE(link.received_bytes(), kFiles * kFileBytes * 5 / 4);
}

TEST_F(FullLink, RepairCopiesEachByteOnceAndKeepsTheQueueShort) {
  machines_->Kill("cs3");
  OnAllFiles("write", machines_->Mount("m1"));
  const ShapedLink link(*machines_, "cs3", kShape);
  ASSERT_EQ(machines_->StartServers({"cs3"}), "");
  const auto repair = [&] {
    EXPECT_TRUE(WaitUntil([&] { return link.received_bytes() >= kFiles * kFileBytes; }, 120'000, 200));
    EXPECT_EQ(machines_->WaitHealthy(120'000), "");
  };
  EXPECT_LE(LongestQueue("cs3", repair), 2400u << 10) << "two pieces and their packet headers";
  EXPECT_LE(link.received_bytes(), kFiles * kFileBytes * 11 / 10);
}

}  // namespace
}  // namespace cairn::cluster_test
