// The simulator of the whole service as a test: every promise is kept, a seed replays exactly, rare paths are reached,
// and each rule of sessions, leases and the master's log, when broken, is caught.
#include <gtest/gtest.h>

#include <algorithm>
#include <iostream>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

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
    CaseCounts cases;
    uint64_t operations = 0;
  };
  // Of the seeds from 1 on, up to the first one that breaks a promise.
  static Sums Run(Focus focus, uint64_t seeds, std::optional<Mix> mix = {}) {
    Sums sums;
    for (uint64_t seed = 1; seed <= seeds && !HasFailure(); ++seed) {
      const SimulationResult result = SimulateService({.seed = seed, .focus = focus, .mix = mix});
      EXPECT_EQ(result.failure, "") << "replay with: cairn-sim --service --focus " << static_cast<int>(focus) << " --seed " << seed << (mix ? " --with " + MixName(*mix) : "");
      for (const auto& [mark, times] : result.marks) sums.marks[mark] += times;
      for (const auto& [fault, times] : result.faults) sums.faults[fault] += times;
      sums.cases += result.cases;
      sums.operations += result.operations;
    }
    return sums;
  }
};

TEST_F(ServiceSimulator, EveryPromiseIsKeptAndRarePathsAreReached) {
  Sums sums = Run(Focus::kAny, CaseCounts::kShortRunSeeds);
  std::cout << sums.cases.Report();
  EXPECT_EQ(sums.cases.Shortfalls({.seeds = CaseCounts::kShortRunSeeds}), std::vector<std::string>());
  EXPECT_GT(sums.operations, 10'000u);
  for (const char* path : {
           "a client met a master that forgot",
           "a client read ahead",
           "a client relayed writes",
           "a digest of replicas matched",
           "a file of over 16 chunks was read",
           "a file was appended to",
           "a file was removed",
           "a file was renamed",
           "a file was truncated",
           "a lease was given back unasked",
           "a lease was recalled",
           "a read failed over",
           "a read was hedged",
           "a session was lost",
           "a write was acknowledged",
           "a write was split inside a chunk",
           "a writer asked for a replacement",
           "a writer was told that its writes may be lost",
           "a writer went on in a new configuration",
           "an fsync returned",
           "an uncached layout was looked up",
           "several chunks were announced at once",
           "several chunks were deleted at once",
           "a file was deleted in slices",
           "a file was truncated in slices",
           "the end of the master's log was lost",
           "a round ran beside a write of the master's store",
       }) {
    EXPECT_GT(sums.marks[path], 0u) << path;
  }
}

TEST_F(ServiceSimulator, AllFeaturesMeet) {
  Sums sums = Run(Focus::kAny, 20, kSnapshots | kQuotas | kRecords | kTransactions | kDrains | kFailover | kRestore);
  for (const char* path : {"a file of a snapshot was read", "a quota refused a change", "a writer asked for credit", "a record was acknowledged",
                           "a transaction was committed", "a transaction met a conflict", "another master took over"})
    EXPECT_GT(sums.marks[path], 0u) << path;
  for (const char* fault : {"a server drained", "the metadata restored from a backup"}) EXPECT_GT(sums.faults[fault], 0u) << fault;
}

TEST_F(ServiceSimulator, MountsWithWriteBehindKeepAPrefix) {
  Sums sums = Run(Focus::kLapse, 15, kQueues | kFeed | kSnapshots | kFailover);
  for (const char* path : {"several changes were queued", "queued changes were discarded", "a prefix of a queue survived", "a sync reported a revoked queue"})
    EXPECT_GT(sums.marks[path], 0u) << path;
}

TEST_F(ServiceSimulator, LocksTheFeedAndMovesMeet) {
  Sums sums = Run(Focus::kAny, 12, kLocks | kFeed | kMoves | kQuotas | kSnapshots);
  for (const char* path : {"a flock call met a conflict", "an fcntl call was interrupted", "a lock passed to a waiter", "a program was told of a lost lock",
                           "the feed showed a change: renamed", "the feed showed a change: modified", "a trim ended a cursor",
                           "a move replaced its target", "a move exchanged two names", "a move would have made a cycle", "a move did not fit a quota",
                           "two directories raced into each other", "totals were read among moves", "a snapshot was read among moves"})
    EXPECT_GT(sums.marks[path], 0u) << path;
  EXPECT_GT(Run(Focus::kAny, 2, kLocks | kFeed | kMoves | kFailover | kRestore).marks["a restore ended a cursor"], 0u);
}

TEST_F(ServiceSimulator, ClonesAndTheTrashKeepTheirBytes) {
  Sums sums = Run(Focus::kAny, 10, kClones | kSnapshots | kCold);
  for (const char* path : {"a file was cloned", "a file came back from the trash"}) EXPECT_GT(sums.marks[path], 0u) << path;
}

TEST_F(ServiceSimulator, CopiesShowWhatTheirSourcesHeld) {
  Sums sums = Run(Focus::kAny, 20, kCopies | kSnapshots);
  for (const char* path : {"a range was copied between files", "a range was copied within a file", "chunkservers copied for a client",
                           "a copy went through its client"})
    EXPECT_GT(sums.marks[path], 0u) << path;
  EXPECT_EQ(sums.cases.Shortfall(Checked::kCopies, 20), "");
}

TEST_F(ServiceSimulator, ChunksCoolAndWarmAmongFaults) {
  Sums sums = Run(Focus::kConversions, 25);
  for (const char* path : {"a chunk was cooled", "a chunk was warmed", "a coded chunk was read", "a coded chunk was deleted", "a fragment was rebuilt or moved"})
    EXPECT_GT(sums.marks[path], 0u) << path;
  for (const char* fault : {"a step of a conversion was disturbed", "a server computed a wrong fragment"}) EXPECT_GT(sums.faults[fault], 0u) << fault;
  EXPECT_GT(Run(Focus::kRotatedRestore, 20, kCold).marks["a forgotten stripe was found"], 0u);
}

TEST_F(ServiceSimulator, ALateWriteNeedsALeaseThatTheMasterKnows) {
  Sums sums = Run(Focus::kLateWriter, 15);
  EXPECT_GT(sums.marks["a late write was acknowledged"], 0u);
  EXPECT_GT(sums.marks["a late write was refused"], 0u);
}

TEST_F(ServiceSimulator, ReadOnlyDisksGiveWhatTheyHoldAndPromiseNothing) {
  EXPECT_GT(Run(Focus::kReadOnlyDisks, 12).marks["an open chunk was recovered from read-only disks"], 0u);
}

TEST_F(ServiceSimulator, DisksOutliveTheirServers) { Run(Focus::kMovedDisks, 12); }

TEST_F(ServiceSimulator, ASyncFailsExactlyIfAPowerCutTookItsWrites) {
  Sums sums = Run(Focus::kLateSync, 100);
  EXPECT_GT(sums.marks["a write survived until its sync"], 10u);
  EXPECT_GT(sums.marks["a write was lost before its sync"], 10u);
}

TEST_F(ServiceSimulator, APowerCutLeavesWhatExt4CouldAndListsItsLosses) {
  Sums sums = Run(Focus::kPowerCuts, 60);
  EXPECT_GT(sums.marks["a power cut rolled a file back"], 10u);
  EXPECT_EQ(sums.cases.Shortfall(Checked::kPowerCuts, 60), "");
}

TEST_F(ServiceSimulator, TimesOutlastWrongClocksAndDeadWriters) {
  Sums sums = Run(Focus::kTimes, 30);
  EXPECT_GT(sums.marks["a closed file outlived its writer"], 0u);
  EXPECT_GT(sums.marks["a closed file changed after its times"], 0u);
  EXPECT_EQ(sums.cases.Shortfall(Checked::kTimes, 30), "");
}

TEST_F(ServiceSimulator, DataSetsStayCachedAndCoherent) {
  Sums sums = Run(Focus::kDataSets, 20);
  EXPECT_GT(sums.marks["pages outlived their lease"], 0u);
  EXPECT_GT(sums.marks["a snapshot was read without a request"], 0u);
}

TEST_F(ServiceSimulator, ClientsTakeTurnsAtMappingsStreamsAndLocks) {
  Sums sums = Run(Focus::kTurns, 20);
  for (const char* mark : {"a mapped page stayed at an unlock", "an outdated page was refused", "a page outlived its lease"})
    EXPECT_GT(sums.marks[mark], 0u) << mark;
}

TEST_F(ServiceSimulator, AServerReturnsAfterItsReplicasWereReplaced) {
  auto marks = Run(Focus::kReturns, 20).marks;
  EXPECT_GT(marks["a returning server kept a replica"], 0u);
  EXPECT_GT(marks["a replica gave a digest"], 0u);
}

TEST_F(ServiceSimulator, NoCallFailsWithoutFaults) { EXPECT_GT(Run(Focus::kCalm, 10).operations, 1'000u); }

TEST_F(ServiceSimulator, ClientsFreezeInsideTheirCalls) {
  Sums sums = Run(Focus::kFrozenClients, 20);
  for (const char* fault : {"a client froze inside a call", "a client froze with a request unsent"}) EXPECT_GT(sums.faults[fault], 0u) << fault;
}

TEST_F(ServiceSimulator, WritesAreAppliedButNotConfirmed) {
  EXPECT_GT(Run(Focus::kDeafClients, 15).faults["a client heard no chunkserver"], 0u);
}

TEST_F(ServiceSimulator, AClosedConnectionDoesNotProveThatTheClientIsGone) {
  EXPECT_GT(Run(Focus::kOneSidedResets, 15).faults["one side of a connection was reset"], 0u);
}

TEST_F(ServiceSimulator, AMissingClientHoldsUpOnlyItsVolume) {
  EXPECT_GT(Run(Focus::kVolumes, 16).marks["a name was removed during the grace period"], 0u);
}

TEST_F(ServiceSimulator, RecordsAreConsumedAndTrimmed) { EXPECT_GT(Run(Focus::kTrimmers, 20).marks["records were trimmed"], 0u); }

TEST_F(ServiceSimulator, WritesGoAroundAFrozenRelay) {
  EXPECT_GT(Run(Focus::kFrozenRelay, 5).marks["a relayed write was sent another way"], 0u);
}

TEST_F(ServiceSimulator, ARestoreKeepsFilesWhoseSnapshotsRotated) {
  EXPECT_GT(Run(Focus::kRotatedRestore, 30).marks["a replica borrowed from a relative"], 0u);
}

TEST_F(ServiceSimulator, MovedChunksOutliveARestoreAndAPowerCut) {
  std::map<std::string, uint64_t> marks;
  for (uint64_t seed = 4; seed <= 120 && !HasFailure(); seed += 4) {
    const SimulationResult result = SimulateService({.seed = seed, .focus = Focus::kRotatedRestore, .mix = 0});
    EXPECT_EQ(result.failure, "") << "replay with: cairn-sim --service --focus 25 --with none --seed " << seed;
    for (const auto& [mark, times] : result.marks) marks[mark] += times;
  }
  const uint64_t late = marks["the last holder of a moved chunk came late"];
  EXPECT_GT(late, 5u);
  EXPECT_GT(marks["a moved chunk outlived a restore and a power cut"], late + 5);
}

TEST_F(ServiceSimulator, MembersAreTakenBackWhileTheirWritersGoOn) {
  EXPECT_GT(Run(Focus::kTakeBack, 15).marks["a writer asked for a member back"], 0u);
}

TEST_F(ServiceSimulator, DisksAreFullOrSlowAndAServerComesBackLate) {
  Sums sums = Run(Focus::kDisks, 15);
  EXPECT_GT(sums.marks["a full disk refused data"], 0u);
  EXPECT_GT(sums.faults["a chunkserver's disk slow"], 0u);
  EXPECT_GT(sums.faults["a chunkserver away until everything had changed"], 0u);
}

TEST_F(ServiceSimulator, AnAnswerToARecallIsLostWithTheMaster) {
  EXPECT_GT(Run(Focus::kLostAnswer, 15).faults["the answer to a recall lost with the master"], 0u);
}

TEST_F(ServiceSimulator, ASessionThatEndedRightBeforeALossOfPowerIsOver) {
  EXPECT_GT(Run(Focus::kLostSession, 15).faults["the master lost power right after a session ended"], 0u);
}

TEST_F(ServiceSimulator, SessionsLapseAndAreResumed) {
  Sums sums = Run(Focus::kLapse, 15);
  for (const char* path : {"a lapsed session was resumed at a new master", "a write lease was revoked during a lapse"})
    EXPECT_GT(sums.marks[path], 0u) << path;
}

TEST_F(ServiceSimulator, SnapshotsStayAsTheyWereWhileTheirChunksAreForked) {
  Sums sums = Run(Focus::kSnapshots, 15);
  for (const char* path : {"a snapshot was taken", "a snapshot was removed", "a chunk was forked"})
    EXPECT_GT(sums.marks[path], 0u) << path;
}

TEST_F(ServiceSimulator, AServerForgetsWhatItConfirmedToAWriterThatIsGone) {
  EXPECT_GT(Run(Focus::kForgetfulServer, 15).faults["a writer and a chunkserver lost power at once"], 0u);
}

TEST_F(ServiceSimulator, AdministratorsAndApplicationsChangeWhatIsInUse) {
  Sums sums = Run(Focus::kAdministrators, 70);
  for (const char* fault : {"a disk lost", "a policy changed", "a server drained", "a server lost for good"}) EXPECT_GT(sums.faults[fault], 0u) << fault;
}

TEST_F(ServiceSimulator, RolledBackAndClonedMastersDoNoHarm) {
  Sums sums = Run(Focus::kStaleMaster, 15);
  for (const char* fault : {"a rolled-back master ran", "a clone of the master ran"}) EXPECT_GT(sums.faults[fault], 0u) << fault;
}

TEST_F(ServiceSimulator, AllKindsOfFaultsMeet) {
  Sums sums = Run(Focus::kEverything, 60);
  EXPECT_GT(sums.marks["power loss left a part of what was not synced"], 0u);
  for (const char* fault : {"any set of machines lost power at once", "a chunkserver's disk full", "a policy changed"}) EXPECT_GT(sums.faults[fault], 0u) << fault;
}

TEST_F(ServiceSimulator, WritersDieBetweenTruncationsOfOneChunk) {
  EXPECT_GT(Run(Focus::kTruncations, 15).faults["a writer crashed in its truncation"], 0u);
}

TEST_F(ServiceSimulator, EveryChunkReachesItsPolicyAfterAllMembersButOneAreDestroyed) {
  EXPECT_GT(Run(Focus::kDestroyedServers, 15).marks["one copy of a chunk was left"], 3u);
}

TEST_F(ServiceSimulator, FilesAreRecoveredAndDeletedOnDisksThatStayFull) {
  EXPECT_GT(Run(Focus::kFullCluster, 15).marks["a full disk refused data"], 0u);
}

TEST_F(ServiceSimulator, SeveralMastersKeepEveryPromise) {
  Sums sums = Run(Focus::kMasters, 40, kFailover);
  EXPECT_GT(sums.operations, 3'000u);
  for (const char* path : {
           "a batch was split",
           "a late append was fenced",
           "a leader handed over",
           "a leader was struck inside a split batch",
           "a master behind the trimmed log was seeded",
           "a master made room in a full etcd",
           "a master stopped cleanly",
           "a master succeeded itself",
           "a piece fell back to etcd",
           "a piece was committed to the tails",
           "a resent append was found committed",
           "a successor appended its tail",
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
  const Sums sums = Run(Focus::kMasterDrills, 13);
  EXPECT_EQ(std::ranges::count_if(sums.faults, [](const auto& fault) { return fault.first.starts_with("drill: "); }), 13);
}

TEST_F(ServiceSimulator, AServerComesBackAfterEveryTimerOfTheMasterHasRunOut) {
  uint64_t returns = 0;
  for (uint64_t seed = 1; seed <= 2; ++seed) {
    SimulationResult result = SimulateService({.seed = seed, .away_ms = 2 * 3'600'000});
    EXPECT_EQ(result.failure, "") << seed;
    returns += result.faults["a chunkserver came back after a long time"];
  }
  EXPECT_GT(returns, 0u);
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
  // These need a second log, a misconfigured master, a clock that jumps, a term without a batch or a look into a standby,
  // which only tests/replicated_log has.
  const std::set<master::LogRule> elsewhere = {master::LogRule::kTrimIsFenced, master::LogRule::kNamesAreUnique,
      master::LogRule::kSealBeforeReading, master::LogRule::kOpenOnChangedHead, master::LogRule::kWitnessStartsSealed,
      master::LogRule::kPiecesOfThisEpoch, master::LogRule::kAppliedBytesAreSkipped, master::LogRule::kOnlyUnusedGivesWay};
  const auto log_rule = [](const ServiceCanary& canary) { return canary.options.log_rules.broken; };
  const auto service_rule = [](const ServiceCanary& canary) { return canary.options.service_rules.broken; };
  for (size_t number = 1; number <= RuleCount<master::LogRule>(); ++number) {
    const auto rule = static_cast<master::LogRule>(number);
    EXPECT_EQ(std::ranges::count(ServiceCanaries(), rule, log_rule), elsewhere.contains(rule) ? 0 : 1) << "log rule " << number;
  }
  for (size_t number = 1; number <= RuleCount<ServiceRule>(); ++number) {
    EXPECT_EQ(std::ranges::count(ServiceCanaries(), static_cast<ServiceRule>(number), service_rule), 1)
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
  const CanaryCatch found = CatchCanary(GetParam());
  EXPECT_TRUE(found.caught) << found.verdict << "\nreplay with: cairn-sim --service --canary " << GetParam().name << " --intact --seed N";
}

INSTANTIATE_TEST_SUITE_P(EachRule, ServiceCanaryTest, ::testing::ValuesIn(QuickCanaries()),
                         [](const ::testing::TestParamInfo<ServiceCanary>& canary) {
                           return std::string(canary.param.name);
                         });

}  // namespace
}  // namespace cairn::sim::service
