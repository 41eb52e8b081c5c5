// What an administrator is told about a cluster that was set up wrongly.
#include <gmock/gmock.h>
#include <sys/file.h>
#include <sys/statvfs.h>

#include <filesystem>
#include <future>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/harness.h"
#include "tests/cluster/machines.h"

namespace cairn::cluster_test {
namespace {

using testing::HasSubstr;

void ExpectRun(const RunResult& run, int exit_code, const std::string& text) {
  EXPECT_EQ(run.exit_code, exit_code) << run.Both();
  EXPECT_THAT(run.Both(), HasSubstr(text));
}

TEST(HonestStatus, AnImpossiblePolicyShowsInPreviewWarningCheckAndDf) {
  auto cluster = LocalCluster::Start();
  ASSERT_NE(cluster, nullptr);
  std::filesystem::create_directory(cluster->Path("a|b\n"));
  const std::string path = "cairn:/a|b\n";
  ExpectRun(cluster->Cairn({"policy", "set", path, "replicas=2", "--preview"}), 0, "can meet");
  ExpectRun(cluster->Cairn({"policy", "set", path, "--domain", "host", "--preview"}), 1, "host");
  ExpectRun(cluster->Cairn({"status"}), 0, "cs1, cs2, cs3 share one file system");
  EXPECT_EQ(cluster->Status()["health"], "healthy");

  ExpectRun(cluster->Cairn({"policy", "set", path, "storage_class=sdd"}), 0, "warning");
  ExpectRun(cluster->Cairn({"status", "--check"}), 2, "CAIRN CRITICAL - degraded: below /a/b\\012 new data");
  struct statvfs space{};
  ASSERT_EQ(statvfs(cluster->Path("a|b\n").c_str(), &space), 0);
  EXPECT_EQ(space.f_bavail, 0u);
}

TEST(HonestStatus, OfMaintenancesRequestedTogetherOneIsGranted) {
  auto cluster = LocalCluster::Start({.mount = false});
  ASSERT_NE(cluster, nullptr);
  std::vector<std::future<RunResult>> runs;
  for (const char* server : {"cs1", "cs2", "cs3"}) {
    runs.push_back(std::async(std::launch::async, [&cluster, server] {
      return RunProgram({ProgramPath("cairn"), "--dir", cluster->directory(), "server", "maintenance", server,
                         "--for", "1h"});
    }));
  }
  int granted = 0;
  for (auto& run : runs) granted += run.get().exit_code == 0 ? 1 : 0;
  EXPECT_EQ(granted, 1);
}

TEST(HonestStatus, AnEvictedMountLosesItsLocksAndConnectsAgain) {
  auto cluster = LocalCluster::Start({.up_arguments = {"--master-flag=--session-lease-ms=4000"}});
  ASSERT_NE(cluster, nullptr);
  const auto sessions = nlohmann::json::parse(cluster->Cairn({"session", "list", "--json"}).out);
  ASSERT_EQ(sessions.size(), 1u);
  const std::string session = sessions[0]["session"];
  const std::string other = cluster->AddMount();
  ASSERT_EQ(WriteFile(cluster->Path("f"), "synced", true), 0);
  const int holder = open(cluster->Path("f").c_str(), O_RDONLY | O_CLOEXEC);
  const int waiter = open((other + "/f").c_str(), O_RDONLY | O_CLOEXEC);
  EXPECT_EQ(flock(holder, LOCK_EX), 0);
  EXPECT_NE(flock(waiter, LOCK_EX | LOCK_NB), 0);
  ExpectRun(cluster->Cairn({"session", "evict", session, "--reason", "stuck job"}), 0, "has ended");
  EXPECT_TRUE(WaitUntil([&] { return flock(waiter, LOCK_EX | LOCK_NB) == 0; }, 10'000));
  close(holder);
  close(waiter);
  ExpectRun(cluster->Cairn({"session", "evict", session}), 1, "there is no session");
  ExpectRun(cluster->Cairn({"events", "--kind", "session.evicted"}), 0, "stuck job");
  EXPECT_TRUE(WaitUntil([&] { return ReadFile(cluster->Path("f")) == "synced"; }, 30'000));
}

// In network namespaces of their own, so that no probe or name lookup leaves the test.
class HonestStatusOfMachines : public testing::Test {
 protected:
  void SetUp() override {
    if (const std::string why = Machines::WhyNot(); !why.empty()) GTEST_SKIP() << why;
  }
  void ExpectCheck(int exit_code, const std::string& text) {
    RunResult run;
    WaitUntil(
        [&] {
          run = machines_->Cairn({"status", "--check"});
          // Without a line there is nothing to wait for.
          return run.out.empty() || (run.exit_code == exit_code && run.out.find(text) != std::string::npos);
        },
        60'000, 300);
    ExpectRun(run, exit_code, text);
  }

  std::unique_ptr<Machines> machines_;
};

TEST_F(HonestStatusOfMachines, AWrongAdvertisedAddressIsNamed) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"127.0.0.1:9410", "Connection refused"},
      {"10.77.0.11:9999", "Connection refused"},
      {"misspelled.invalid:9410", "cannot resolve"},
      {"10.77.0.11:9410", "this is cs"},  // a copied configuration file
  };
  for (const auto& [address, text] : cases) {
    SCOPED_TRACE(address);
    machines_.reset();
    machines_ = Machines::Start({.chunkservers = 2, .chunkserver_flags = {"--advertise", address}});
    ASSERT_NE(machines_, nullptr);
    ExpectCheck(2, text);
  }
}

TEST_F(HonestStatusOfMachines, CheckAndFsckFollowAFirewallAndLostServers) {
  machines_ = Machines::Start({});
  ASSERT_NE(machines_, nullptr);
  const std::string local = machines_->directory() + "/f";
  ASSERT_EQ(WriteFile(local, "data"), 0);
  ASSERT_EQ(machines_->Cairn({"cp", local, "cairn:/f"}).exit_code, 0);
  ExpectCheck(0, "CAIRN OK - healthy | servers_up=3");

  ASSERT_EQ(machines_->RunAt("cs2", {"nft", "add rule inet chaos in tcp flags == syn drop"}).exit_code, 0);
  ExpectCheck(1, machines_->ServerName("cs2") + " is unreachable");
  ASSERT_TRUE(WaitUntil(
      [&] { return !machines_->Cairn({"events", "--kind", "server.unreachable"}).out.empty(); }, 10'000));
  machines_->HealNetwork();
  ExpectCheck(0, "healthy");

  ExpectRun(machines_->Cairn({"fsck"}), 0, "0 problems");
  machines_->Kill("cs3");
  ExpectCheck(1, "down");
  ExpectRun(machines_->Cairn({"fsck"}), 6, "below-policy: /f");
  ExpectRun(machines_->Cairn({"fsck", "--json"}), 6, "2 of 3 copies");
  machines_->Kill("cs2");
  ExpectCheck(2, "unavailable");
  machines_->Kill("master");
  ExpectCheck(3, "CAIRN UNKNOWN");
  ExpectRun(machines_->Cairn({"status", "--check", "--json"}), 3, "\"UNKNOWN\"");
}

}  // namespace
}  // namespace cairn::cluster_test
