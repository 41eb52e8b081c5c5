// Three masters, three etcd members and three loaded mounts, each on a machine of its own. The leader fails
// in every way in turn, every other time together with etcd's leader. CAIRN_FAILOVERS sets how often.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include "tests/cluster/load/load_process.h"
#include "tests/cluster/machines.h"

namespace cairn::cluster_test {
namespace {

constexpr std::array kFaults = {"kill", "freeze", "partition", "deaf", "mute", "power cut", "wiped disk"};
constexpr int64_t kFailoverPatienceMillis = 60'000;

class FailoverTest : public testing::Test {
 protected:
  void SetUp() override {
    if (const std::string why = Machines::WhyNot(); !why.empty()) GTEST_SKIP() << why;
    if (RunProgram({"etcdctl", "version"}).exit_code != 0) GTEST_SKIP() << "etcd is not installed";
    Machines::Options options;
    options.masters = 3;
    options.disk_mib = 2048;
    machines_ = Machines::Start(options);
    ASSERT_NE(machines_, nullptr);
  }

  // Names by role, as one master sees them.
  std::multimap<std::string, std::string> Roles(const std::string& asked) const {
    const RunResult run =
        machines_->Cairn({"master", "list", "--json", "--master", machines_->AddressOf(asked)});
    const auto list = nlohmann::json::parse(run.out, nullptr, false);
    std::multimap<std::string, std::string> roles;
    if (!list.contains("masters")) return roles;
    for (const auto& master : list["masters"]) roles.emplace(master["role"], master["name"]);
    return roles;
  }

  // The leader, once every master sees it and two standbys.
  std::string AwaitSettled() const {
    std::string leader;
    const auto sees_all = [&](const std::string& master) {
      const auto roles = Roles(master);
      if (roles.count("leader") != 1 || roles.count("standby") != 2) return false;
      if (leader.empty()) leader = roles.find("leader")->second;
      return leader == roles.find("leader")->second;
    };
    const auto settled = [&] {
      leader.clear();
      return std::ranges::all_of(machines_->masters(), sees_all) &&
             Etcdctl({"endpoint", "health"}).exit_code == 0;
    };
    return WaitUntil(settled, kFailoverPatienceMillis, 200) ? leader : "";
  }

  bool AwaitSuccessor(const std::string& old) const {
    const auto replaced = [&] {
      const auto roles = Roles(old == "master1" ? "master2" : "master1");
      return roles.count("leader") == 1 && roles.find("leader")->second != old;
    };
    return WaitUntil(replaced, kFailoverPatienceMillis, 300);
  }

  RunResult Etcdctl(std::vector<std::string> arguments) const {
    arguments.insert(arguments.begin(),
                     {"etcdctl", "--endpoints", machines_->AddressesOf(machines_->etcd_members())});
    return RunProgram(arguments, {"NO_PROXY=*", "no_proxy=*"});
  }

  std::string EtcdLeader() {
    for (const auto& member : nlohmann::json::parse(Etcdctl({"endpoint", "status", "-w", "json"}).out)) {
      if (member["Status"]["leader"] != member["Status"]["header"]["member_id"]) continue;
      etcd_leader_id_ = member["Status"]["leader"];
      for (const std::string& name : machines_->etcd_members()) {
        if (member["Endpoint"] == machines_->AddressOf(name)) return name;
      }
    }
    return "";
  }

  // One mount and one chunkserver still reach a leader that is cut off from everything else.
  void Inflict(const std::string& fault, const std::vector<std::string>& victims) {
    if (fault == "power cut") return machines_->CutPower(victims);
    std::vector<std::string> others = machines_->servers();
    others.insert(others.end(), {"m2", "m3"});
    std::erase(others, "cs1");
    for (const std::string& victim : victims) std::erase(others, victim);
    for (const std::string& victim : victims) {
      if (fault == "kill" || fault == "wiped disk") machines_->Kill(victim);
      if (fault == "freeze") machines_->Signal(victim, SIGSTOP);
      for (const std::string& other : others) {
        if (fault == "partition" || fault == "deaf") machines_->Drop(other, victim);
        if (fault == "partition" || fault == "mute") machines_->Drop(victim, other);
      }
    }
  }

  void Wipe(const std::string& node) {
    std::filesystem::remove_all(machines_->DiskOf(node) + "/data");
    if (!node.starts_with("etcd")) return;
    std::ostringstream id;
    id << std::hex << etcd_leader_id_;
    // etcd refuses these until the other members have been connected for five seconds.
    for (const std::vector<std::string>& change : std::vector<std::vector<std::string>>{
             {"member", "remove", id.str()},
             {"member", "add", node, "--peer-urls", machines_->PeerUrlOf(node)}})
      ASSERT_TRUE(WaitUntil([&] { return Etcdctl(change).exit_code == 0; }, kFailoverPatienceMillis, 500));
  }

  void Mend(const std::string& fault, const std::vector<std::string>& victims) {
    machines_->HealNetwork();
    for (const std::string& victim : victims) {
      if (fault == "freeze") machines_->Signal(victim, SIGCONT);
      if (fault == "wiped disk") Wipe(victim);
      if (machines_->Running(victim)) continue;
      ASSERT_EQ(machines_->StartServers({victim}), "");
    }
  }

  std::unique_ptr<Machines> machines_;
  uint64_t etcd_leader_id_ = 0;
};

// Adds the calls of a line "lap KIND CALLS ERRORS LONGEST_MS ..." to `total`.
void ExpectNoErrorsInLap(const std::string& lap, uint64_t* total) {
  ASSERT_TRUE(lap.starts_with("lap ")) << lap;
  std::istringstream words(lap.substr(4));
  std::string kind;
  for (uint64_t calls = 0, errors = 0, longest = 0; words >> kind >> calls >> errors >> longest;
       *total += calls)
    EXPECT_EQ(errors, 0U) << lap;
}

TEST_F(FailoverTest, ProgramsNoticeOnlyAPauseAndAllStoresEndEqual) {
  ASSERT_NE(AwaitSettled(), "");
  const std::string first = machines_->Mount("m1");
  const std::string two = first + " " + machines_->Mount("m2");
  const std::string all = two + " " + machines_->Mount("m3");
  LoadProcess streams("cairn-stream-load", {});
  LoadProcess names("cairn-name-load", {});
  LoadProcess ledger("cairn-ledger-load", {});
  ASSERT_EQ(streams.Say("start " + two), "started");
  ASSERT_EQ(ledger.Say("start " + all), "started");

  const char* wanted = std::getenv("CAIRN_FAILOVERS");
  const size_t rounds = wanted != nullptr ? std::stoul(wanted) : kFaults.size();
  uint64_t calls = 0;
  for (size_t round = 0; round < rounds && !HasFailure(); ++round) {
    ASSERT_EQ(names.Say("start " + std::to_string(10 * round) + " " + all), "started");
    const std::string fault = kFaults[round % kFaults.size()];
    std::vector<std::string> victims = {AwaitSettled()};
    if (round % 2 == 1) victims.push_back(EtcdLeader());
    ASSERT_EQ(std::ranges::count(victims, ""), 0) << machines_->Cairn({"master", "list"}).Both();
    const std::string title =
        std::to_string(round + 1) + ". " + fault + ", " + testing::PrintToString(victims);
    SCOPED_TRACE(title);
    const std::string before = ledger.Say("lap");

    Inflict(fault, victims);
    ASSERT_TRUE(AwaitSuccessor(victims[0]));
    const std::string pause = ledger.Say("lap");
    ASSERT_NE(pause, "timeout");
    Figure((testing::Message() << title << ": longest call " << pause << " ms, before it " << before)
               .GetString());
    Mend(fault, victims);

    const std::string history = names.Say("stop");
    ASSERT_TRUE(history.starts_with("ok ") && history.ends_with(" 0")) << history;
    calls += std::stoull(history.substr(3));
    ExpectNoErrorsInLap(streams.Say("lap"), &calls);
  }

  ASSERT_NE(AwaitSettled(), "");
  const std::string streamed = streams.Say("stop");
  EXPECT_TRUE(streamed.starts_with("ok ")) << streamed;
  ExpectNoErrorsInLap(streams.Say("lap"), &calls);
  const std::string steps = ledger.Say("stop");
  ASSERT_TRUE(steps.starts_with("ok ")) << steps;
  Figure(std::to_string(calls + std::stoull(steps.substr(3))) + " operations were checked");
  EXPECT_EQ(machines_->WaitHealthy(kFailoverPatienceMillis), "");
  for (const RunResult& check : {machines_->Cairn({"master", "verify"}), machines_->Cairn({"fsck"})})
    EXPECT_EQ(check.exit_code, 0) << check.Both();
}

}  // namespace
}  // namespace cairn::cluster_test
