// Programs on four mounts make, rename, link, remove, write and read the same files while something fails; an independent checker decides
// whether all that they saw fits one order, as on one local file system (load/name_history.h).
//
//   CAIRN_FAULTS=all tests/cluster_namespace_test         every fault, several times
//   CAIRN_FAULTS="master power" …                         those whose name contains that
#include <gtest/gtest.h>

#include <chrono>
#include <cstdlib>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "tests/cluster/load/load_process.h"
#include "tests/cluster/machines.h"

namespace cairn::cluster_test {
namespace {

struct Fault {
  std::string name;
  std::function<void(Machines&)> begin;
  std::function<void(Machines&)> end;
  bool in_ci = false;
};

std::vector<Fault> Faults() {
  const auto start = [](const char* node) { return [node](Machines& m) { EXPECT_EQ(m.StartServers({node}), ""); }; };
  const auto heal = [](Machines& m) { m.HealNetwork(); };
  return {
      {"nothing", [](Machines&) {}, [](Machines&) {}, true},
      {"master kill -9", [](Machines& m) { m.Kill("master"); }, start("master"), true},
      {"master power", [](Machines& m) { m.CutPower({"master"}); }, start("master")},
      {"master frozen", [](Machines& m) { m.Signal("master", SIGSTOP); }, [](Machines& m) { m.Signal("master", SIGCONT); }},
      {"cs1 kill -9", [](Machines& m) { m.Kill("cs1"); }, start("cs1")},
      {"cs2 frozen", [](Machines& m) { m.Signal("cs2", SIGSTOP); }, [](Machines& m) { m.Signal("cs2", SIGCONT); }},
      {"a mount frozen", [](Machines& m) { m.Signal("m2", SIGSTOP); }, [](Machines& m) { m.Signal("m2", SIGCONT); }},
      {"a mount hears nothing of the master", [](Machines& m) { m.Drop("master", "m2"); }, heal},
      {"the master hears nothing of a mount", [](Machines& m) { m.Drop("m2", "master"); }, heal},
      {"a fifth of a mount's packets lost", [](Machines& m) { m.Lose("m3", 20); }, heal},
  };
}

TEST(Namespace, WhatSeveralMountsSeeFitsOneOrder) {
  if (const std::string why = Machines::WhyNot(); !why.empty()) GTEST_SKIP() << why;
  const char* wanted = std::getenv("CAIRN_FAULTS");
  auto machines = Machines::Start({});
  ASSERT_NE(machines, nullptr);
  std::string start = "start 1";
  for (const char* node : {"m1", "m2", "m3", "m4"}) {
    const std::string mount = machines->Mount(node);
    ASSERT_FALSE(mount.empty());
    start += " " + mount;
  }
  LoadProcess load("cairn-name-load", {});
  const auto run = [&](const Fault& fault) {
    if (const std::string started = load.Say(start); started != "started") return started;
    std::this_thread::sleep_for(std::chrono::milliseconds(1500));
    fault.begin(*machines);
    std::this_thread::sleep_for(std::chrono::milliseconds(1000));
    fault.end(*machines);
    std::this_thread::sleep_for(std::chrono::milliseconds(1500));
    const std::string verdict = load.Say("stop");
    Figure("| " + fault.name + " | " + verdict + " |");
    return verdict;
  };
  const auto fits = [](const std::string& verdict) { return verdict.starts_with("ok") && verdict.ends_with(" 0"); };  // and no errors
  const int rounds = wanted == nullptr ? 1 : 4;
  int rows = 0;
  for (int round = 0; round < rounds; ++round) {
    for (const Fault& fault : Faults()) {
      const bool runs = wanted == nullptr ? fault.in_ci : std::string(wanted) == "all" || fault.name.find(wanted) != std::string::npos;
      if (!runs) continue;
      ++rows;
      SCOPED_TRACE(fault.name);
      const std::string verdict = run(fault);
      EXPECT_TRUE(fits(verdict)) << verdict;
    }
  }
  EXPECT_GT(rows, 0) << "no fault has this in its name";
  EXPECT_EQ(machines->WaitHealthy(60'000), "");
  EXPECT_EQ(machines->Cairn({"fsck"}).exit_code, 0);
}

}  // namespace
}  // namespace cairn::cluster_test
