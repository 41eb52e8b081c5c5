// The simulator of the whole service as a test: every promise is kept, a seed replays exactly, rare paths are reached,
// and each rule of sessions, leases and the master's log, when broken, is caught.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "common/log.h"
#include "tests/sim/rule_count.h"
#include "tests/sim/service/simulation.h"

namespace cairn::sim::service {
namespace {

class ServiceSimulator : public ::testing::Test {
 protected:
  void SetUp() override { SetLogLevel("error"); }

  struct Sums {
    std::map<std::string, uint64_t> marks;
    std::map<std::string, uint64_t> faults;
    uint64_t operations = 0;
  };
  // Of the seeds from 1 on, up to the first one that breaks a promise.
  static Sums Run(Focus focus, uint64_t seeds) {
    Sums sums;
    for (uint64_t seed = 1; seed <= seeds && !HasFailure(); ++seed) {
      const SimulationResult result = SimulateService({.seed = seed, .focus = focus});
      EXPECT_EQ(result.failure, "") << "replay with: cairn-sim --service --focus " << static_cast<int>(focus) << " --seed " << seed;
      for (const auto& [mark, times] : result.marks) sums.marks[mark] += times;
      for (const auto& [fault, times] : result.faults) sums.faults[fault] += times;
      sums.operations += result.operations;
    }
    return sums;
  }
};

TEST_F(ServiceSimulator, EveryPromiseIsKeptAndRarePathsAreReached) {
  Sums sums = Run(Focus::kAny, 100);
  EXPECT_GT(sums.operations, 10'000u);
  for (const char* path : {
           "a client met a master that forgot",
           "a digest of replicas differed",
           "a digest of replicas matched",
           "a file was read ahead",
           "a file was removed",
           "a flush returned",
           "a lease was given back unasked",
           "a lease was recalled",
           "a name was answered from the cache",
           "a read failed over",
           "a read was hedged",
           "a session was lost",
           "a stream without answers was given up",
           "a writer asked for a replacement",
           "a writer read its own data",
           "a writer went on in a new configuration",
           "an fsync returned",
           "an idle chunk was sealed under its lease",
           "data was read from the cache",
           "the end of the master's log was lost",
       }) {
    EXPECT_GT(sums.marks[path], 0u) << path;
  }
}

TEST_F(ServiceSimulator, MembersAreTakenBackWhileTheirWritersGoOn) {
  EXPECT_GT(Run(Focus::kTakeBack, 50).marks["a member was taken back while its writer went on"], 0u);
}

TEST_F(ServiceSimulator, DisksAreFullOrSlowAndAServerComesBackLate) {
  Sums sums = Run(Focus::kDisks, 60);
  EXPECT_GT(sums.marks["a full disk refused data"], 0u);
  EXPECT_GT(sums.faults["a chunkserver's disk slow"], 0u);
  EXPECT_GT(sums.faults["a chunkserver away until everything had changed"], 0u);
}

TEST_F(ServiceSimulator, AnAnswerToARecallIsLostWithTheMaster) {
  EXPECT_GT(Run(Focus::kLostAnswer, 100).faults["the answer to a recall lost with the master"], 0u);
}

TEST_F(ServiceSimulator, ASessionThatEndedRightBeforeALossOfPowerIsOver) {
  EXPECT_GT(Run(Focus::kLostSession, 60).faults["the master lost power right after a session ended"], 0u);
}

TEST_F(ServiceSimulator, SessionsLapseAndAreResumed) {
  Sums sums = Run(Focus::kLapse, 50);
  // Its few files are nearly all contested during a long cut; a hung client returns at once.
  EXPECT_GT(Run(Focus::kHungClient, 60).marks["a write lease was kept across a lapse"], 0u);
  for (const char* path : {"a lapsed session was resumed at a new master", "a write lease was revoked during a lapse"})
    EXPECT_GT(sums.marks[path], 0u) << path;
}

TEST_F(ServiceSimulator, FilesOfSeveralChunksMeetEverything) {
  Sums sums = Run(Focus::kAny, 200);
  for (const char* path : {
           "a file of several chunks was read",
           "a file was extended by a hole",
           "a file was truncated within a chunk",
           "a write left a hole",
           "a write went into several chunks",
           "an idle chunk was sealed while another one was written",
           "an open chunk was cut off",
           "several chunks of a file were open at once",
           "several chunks were announced at once",
           "several chunks were deleted at once",
           "several chunks were sealed in one commit",
       }) {
    EXPECT_GT(sums.marks[path], 0u) << path;
  }
}

TEST_F(ServiceSimulator, SnapshotsStayAsTheyWereWhileTheirChunksAreForked) {
  Sums sums = Run(Focus::kSnapshots, 40);
  for (const char* path : {"a snapshot was taken", "a snapshot was removed", "a chunk was forked"})
    EXPECT_GT(sums.marks[path], 0u) << path;
}

TEST_F(ServiceSimulator, AServerForgetsWhatItConfirmedToAWriterThatIsGone) {
  EXPECT_GT(Run(Focus::kForgetfulServer, 100).faults["a writer and a chunkserver lost power at once"], 0u);
}

TEST_F(ServiceSimulator, AdministratorsAndApplicationsChangeWhatIsInUse) {
  Sums sums = Run(Focus::kAdministrators, 200);
  for (const char* path : {"a file was replaced by a rename", "a file was truncated by its writer", "a file was truncated with its lease",
                           "a file was shortened with its lease", "a write was truncated away"})
    EXPECT_GT(sums.marks[path], 0u) << path;
  for (const char* fault : {"a disk lost", "a policy changed", "a server drained", "a server lost for good"}) EXPECT_GT(sums.faults[fault], 0u) << fault;
}

TEST_F(ServiceSimulator, RolledBackAndClonedMastersDoNoHarm) {
  Sums sums = Run(Focus::kStaleMaster, 100);
  for (const char* fault : {"a rolled-back master ran", "a clone of the master ran"}) EXPECT_GT(sums.faults[fault], 0u) << fault;
}

TEST_F(ServiceSimulator, AllKindsOfFaultsMeet) {
  Sums sums = Run(Focus::kEverything, 100);
  EXPECT_GT(sums.marks["power loss left a part of what was not synced"], 0u);
  for (const char* fault : {"any set of machines lost power at once", "a chunkserver's disk full", "a policy changed"}) EXPECT_GT(sums.faults[fault], 0u) << fault;
}

TEST_F(ServiceSimulator, WritersDieBetweenTruncationsOfOneChunk) {
  EXPECT_GT(Run(Focus::kTruncations, 100).faults["a writer crashed in its truncation"], 0u);
}

TEST_F(ServiceSimulator, EveryChunkReachesItsPolicyAfterAllMembersButOneAreDestroyed) {
  EXPECT_GT(Run(Focus::kDestroyedServers, 100).marks["one copy of a chunk was left"], 30u);
}

TEST_F(ServiceSimulator, FilesAreRecoveredAndDeletedOnDisksThatStayFull) {
  EXPECT_GT(Run(Focus::kFullCluster, 60).marks["a full disk refused data"], 60u);
}

TEST_F(ServiceSimulator, SeveralMastersKeepEveryPromise) {
  Sums sums = Run(Focus::kMasters, 50);
  EXPECT_GT(sums.operations, 3'000u);
  for (const char* path : {
           "a batch was split",
           "a client left a silent leader for a newer one",
           "a late append was fenced",
           "a leader handed over",
           "a leader was struck inside a split batch",
           "a master behind the trimmed log was seeded",
           "a master made room in a full etcd",
           "a master stopped cleanly",
           "a master succeeded itself",
           "a resent append was found committed",
           "a store lost batches that it had applied",
           "a term ended in the middle of a round",
           "an ambiguous append was resent",
           "an empty master was seeded",
           "another master took over",
           "etcd executed a write that its sender had given up",
           "etcd was compacted",
           "the log was trimmed",
       }) {
    EXPECT_GT(sums.marks[path], 0u) << path;
  }
  for (const char* fault : {"master crashed", "master frozen", "all masters lost power", "the leader's disk wiped", "a master's disk full",
                            "a master cut off from etcd one way", "a master cut off from peers", "etcd lost its quorum"})
    EXPECT_GT(sums.faults[fault], 0u) << fault;
  EXPECT_EQ(sums.marks["a client met a master that forgot"], 0u);
  EXPECT_EQ(sums.marks["commands were lost for good"], 0u);
}

TEST_F(ServiceSimulator, SeveralMastersPassEveryDrill) {
  const Sums sums = Run(Focus::kMasterDrills, 16);
  EXPECT_EQ(std::ranges::count_if(sums.faults, [](const auto& fault) { return fault.first.starts_with("drill: "); }), 8);
}

TEST_F(ServiceSimulator, AServerComesBackAfterEveryTimerOfTheMasterHasRunOut) {
  uint64_t returns = 0;
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    SimulationResult result = SimulateService({.seed = seed, .away_ms = 2 * 3'600'000});
    EXPECT_EQ(result.failure, "") << seed;
    returns += result.faults["a chunkserver came back after a long time"];
  }
  EXPECT_GT(returns, 0u);
}

TEST_F(ServiceSimulator, SeedsThatFoundSomethingStaySound) {
  // 11, 17, 159: a write lease that was given back to a master that had just died was granted again under its number.
  // 215: the same, and nobody asked for it any more. 221: a report came while a chunk was being erased elsewhere.
  // 1293, and 191 with power: what was written behind a seal that came back with the end of the log was found by nobody.
  // 124 with power: a read lease was refused after a loss of power and used until its holder heard of it.
  // 72678: a session came back whose leases had been given to others. 84775: an answer to a recall was lost while the session was resumed.
  // 202068: the end of a lease was lost, and the next one with it. 302523: a lowered lease came back, and was raised beside a reader.
  // 610823: a Hello that was never answered counted as a return. 706785: one came back after its time, before that was noticed.
  // 5301405: a change that was refused was carried out when its repeat arrived.
  // 74: a lease was lowered for a reader and used when the next writer had it. 87749: a writer was back before the servers were.
  for (uint64_t seed : {11, 17, 74, 159, 215, 221, 1293, 72678, 84775, 87749, 202068, 302523, 610823, 706785, 5301405}) EXPECT_EQ(SimulateService({.seed = seed}).failure, "") << seed;
  for (uint64_t seed : {124, 191}) EXPECT_EQ(SimulateService({.seed = seed, .focus = Focus::kMasterPower}).failure, "") << seed;
  // 614, 2180: a policy was lost with the end of the log, and the files made under it with it. 98, 813: a copy for a chunk that was deleted meanwhile.
  for (uint64_t seed : {98, 614, 813, 2180, 4794}) EXPECT_EQ(SimulateService({.seed = seed, .focus = Focus::kAdministrators}).failure, "") << seed;
}

TEST_F(ServiceSimulator, ASeedReplaysExactly) {
  for (const auto& [seed, focus] : {std::pair{1u, Focus::kAny}, {2u, Focus::kAny}, {1u, Focus::kMasters}, {2u, Focus::kMasters}, {1u, Focus::kMasterDrills}}) {
    const SimulationResult once = SimulateService({.seed = seed, .trace = true, .focus = focus});
    const SimulationResult again = SimulateService({.seed = seed, .trace = true, .focus = focus});
    EXPECT_EQ(once.trace, again.trace);
    EXPECT_EQ(once.events, again.events);
    EXPECT_GT(once.trace.size(), 20u);
  }
}

TEST(ServiceRegistry, ThereIsACanaryForEveryRule) {
  // These need a second log or a misconfigured master, which only tests/replicated_log has.
  const std::set<master::LogRule> elsewhere = {master::LogRule::kTrimIsFenced, master::LogRule::kNamesAreUnique};
  EXPECT_EQ(ServiceCanaries().size(), RuleCount<ServiceRule>() + RuleCount<master::LogRule>() - elsewhere.size());
  for (size_t number = 1; number <= RuleCount<master::LogRule>(); ++number) {
    const auto rule = static_cast<master::LogRule>(number);
    EXPECT_EQ(std::ranges::count(ServiceCanaries(), rule, &ServiceCanary::log_rule), elsewhere.contains(rule) ? 0 : 1) << "log rule " << number;
  }
  for (size_t number = 1; number <= RuleCount<ServiceRule>(); ++number) {
    EXPECT_EQ(std::ranges::count(ServiceCanaries(), static_cast<ServiceRule>(number), &ServiceCanary::rule), 1)
        << "rule " << number << " needs a canary";
  }
}

// Those that take longer are left to `cairn-sim --service --canaries`.
std::vector<ServiceCanary> QuickCanaries() {
  std::vector<ServiceCanary> quick;
  for (const ServiceCanary& canary : ServiceCanaries()) {
    if (canary.within_seeds <= 1000) quick.push_back(canary);
  }
  return quick;
}

class ServiceCanaryTest : public ::testing::TestWithParam<ServiceCanary> {};

TEST_P(ServiceCanaryTest, IsCaught) {
  SetLogLevel("error");
  EXPECT_NE(CatchCanary(GetParam()).seed, 0u) << "nobody noticed that " << GetParam().name << " is broken";
}

INSTANTIATE_TEST_SUITE_P(EachRule, ServiceCanaryTest, ::testing::ValuesIn(QuickCanaries()),
                         [](const ::testing::TestParamInfo<ServiceCanary>& canary) {
                           return std::string(canary.param.name);
                         });

}  // namespace
}  // namespace cairn::sim::service
