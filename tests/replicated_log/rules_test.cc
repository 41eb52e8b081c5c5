// One scenario for each LogRule. It returns whether things went well, which must be so with all rules and
// must not be so without that one. `cairn-sim --service --canary append_is_fenced` breaks kAppendIsFenced in
// the simulator, and most other rules have such a canary too.
#include <gtest/gtest.h>

#include <set>

#include "master/state/records.h"
#include "master/state/state_machine.h"
#include "tests/replicated_log/log_group.h"
#include "tests/replicated_log/tail_scenarios.h"

namespace cairn::master {
namespace {

GroupMaster& FreezeLeaderAndElect(LogGroup& group) {
  group[0].frozen = true;
  GroupMaster* next = group.AwaitLeader();
  CAIRN_CHECK(next != nullptr);
  return *next;
}

bool DeposedLeaderCannotAppend(LogGroup& group) {
  group.Form();
  EXPECT_TRUE(FreezeLeaderAndElect(group).Put("new").ok());
  return !group[0].Put("old").ok() && !group[0].Has("old");
}

// The first attempt is executed only after a read would have found it absent.
bool LateAppendIsCommittedOnce(LogGroup& group) {
  group.Form();
  int attempts = 0;
  group[0].link.fault = [&](const KvTxn&) {
    if (++attempts == 3) group[0].link.DeliverLate();
    return attempts < 3 ? KvFault::kLateExecution : KvFault::kNone;
  };
  const bool acknowledged = group[0].Put("late").ok();
  group[0].link.DeliverLate();
  group.RunFor(100);
  EXPECT_TRUE(group[1].Has("late"));
  EXPECT_EQ(group[1].process->View().applied.sequence(), 2U);
  return acknowledged;
}

bool ThawedLeaderAnswersNoRead(LogGroup& group) {
  group.Form();
  FreezeLeaderAndElect(group);
  return !group[0].process->log().ConfirmLeadership().ok();
}

bool SlowReplyOpensNoWindow(LogGroup& group) {
  group.Form();
  group[0].link.before_next_reply = [&] { FreezeLeaderAndElect(group); };
  return !group[0].Put("slow").ok();
}

bool ResendCountsFromFirstAttempt(LogGroup& group) {
  group.Form();
  int attempts = 0;
  group[0].link.fault = [&](const KvTxn&) { return ++attempts == 1 ? KvFault::kLostReply : KvFault::kNone; };
  group[0].frozen = true;
  group[0].link.before_next_reply = [&] { group.RunFor(500); };
  MetaTxn batch(group[0].store->Latest());
  EXPECT_TRUE(group[0].process->log().Append(&batch, 2).ok());
  FreezeLeaderAndElect(group);
  return !group.windows_overlapped;
}

bool WindowsNeverOverlap(LogGroup& group) {
  group.Form();
  FreezeLeaderAndElect(group);
  return !group.windows_overlapped;
}

bool LeadersOwnWindowIsWaitedOut(LogGroup& group) {
  group.Add().options.window_ns = 5 * kNanosPerSecond;
  return WindowsNeverOverlap(group);
}

bool SlowClockCausesNoOverlap(LogGroup& group) {
  group.Add().clock.percent = 93;
  return WindowsNeverOverlap(group);
}

bool ResigningLeaderIsSilent(LogGroup& group) {
  group.Form();
  group[0].link.before_next_reply = [&] { FreezeLeaderAndElect(group); };
  EXPECT_TRUE(group[0].process->Resign("m1").ok());
  return !group.windows_overlapped;
}

bool NewLeaderHasEverything(LogGroup& group) {
  group.options.page_bytes = 1000;
  group.Form(2);
  group[1].frozen = true;
  EXPECT_TRUE(group.Load(20) && group[0].Put("last").ok() && group[0].process->Resign().ok());
  group[1].frozen = false;
  return FreezeLeaderAndElect(group).Has("last");
}

bool BatchAboveRequestLimitArrives(LogGroup& group) {
  group.Form();
  const bool appended = group[0].Put("big", std::string(4 * kKvMaxRequestBytes, 'b')).ok();
  group.RunFor(100);
  return appended && group.StoresAreEqual();
}

bool UnfinishedBatchLeavesNoTrace(LogGroup& group) {
  group.options.part_bytes = 1000;
  group.Form();
  int parts = 0;
  group[0].link.fault = [&](const KvTxn&) { return ++parts > 3 ? KvFault::kNoQuorum : KvFault::kNone; };
  EXPECT_FALSE(group[0].Put("unfinished", std::string(9000, 'u')).ok());
  group[0].Kill();
  const GroupMaster& next = FreezeLeaderAndElect(group);
  EXPECT_TRUE(next.Put("a").ok() && next.Put("b").ok());
  group.RunFor(10);
  return group.StoresAreEqual() && !next.Has("unfinished");
}

bool LocalKeyReachesNoStandby(LogGroup& group) {
  group.Form();
  EXPECT_TRUE(group[0].Put("local/boot").ok());
  group.RunFor(100);
  return group[0].Has("local/boot") && !group[1].Has("local/boot");
}

bool StandbyBehindTheTrimSeeds(LogGroup& group) {
  group.options.keep_for_absent_bytes = 10'000;
  group.Form();
  group[2].Kill();
  EXPECT_TRUE(group.Load(500));
  group.Start(group[2]);
  group.RunFor(1000);
  return group[2].seeds == 2 && group.StoresAreEqual();
}

// m1, if there is one, is frozen at the snapshot.
void RestoreEtcdBehindLeader(LogGroup& group, size_t count) {
  group.Form(count);
  if (count > 1) group[1].frozen = true;
  const ModelKv snapshot = group.etcd;
  EXPECT_TRUE(group[0].Put("acknowledged").ok());
  group.etcd = snapshot;
}

bool StoreAheadOfEtcdDoesNotLead(LogGroup& group) {
  RestoreEtcdBehindLeader(group, 1);
  EXPECT_FALSE(group[0].Put("next").ok());
  group.RunFor(10);
  return group.AwaitLeader() == nullptr && group[0].Says("this store holds batch 2") &&
         group[0].Says("--recover-etcd");
}

bool StoreOfAnotherHistoryIsKept(LogGroup& group) {
  group.options.keep_for_second_copy_bytes = 0;
  RestoreEtcdBehindLeader(group, 2);
  group[1].frozen = false;
  EXPECT_TRUE(FreezeLeaderAndElect(group).Put("other").ok());
  group[0].frozen = false;
  group.RunFor(100);
  const bool refused_at_same_sequence = group[0].role == MasterRole::kRefused;
  EXPECT_TRUE(group[1].Put("more").ok());
  group.RunFor(2000);
  EXPECT_EQ(group.RecordsInEtcd(), 0U);
  return refused_at_same_sequence && group[0].Says("differ") && group[0].Has("acknowledged") &&
         !group[0].Has("more");
}

bool LaggingStandbyDoesNotLeadRestoredEtcd(LogGroup& group) {
  RestoreEtcdBehindLeader(group, 2);
  group.RunFor(1000);
  group[1].frozen = false;
  return group.AwaitLeader() == nullptr && group[1].Says("the store of m0");
}

bool SomebodyLeadsAfterPowerCut(LogGroup& group) {
  group.Form();
  EXPECT_TRUE(group.Load(230) && group[0].Put("last").ok());
  EXPECT_LT(group.RecordsInEtcd(), 200U);
  for (GroupMaster& master : group.masters) {
    master.CutPower();
    group.Start(master);
  }
  const GroupMaster* leader = group.AwaitLeader();
  return leader != nullptr && leader->Has("last");
}

bool LateTrimSparesTheNextLog(LogGroup& group) {
  group.Form(1);
  group[0].link.fault = [](const KvTxn& txn) {
    return txn.deletes.empty() ? KvFault::kNone : KvFault::kLateExecution;
  };
  EXPECT_TRUE(group.Load(60));
  group[0].link.fault = nullptr;
  group[0].Kill();
  group.CloseLog(group[0]);
  group.Start(group[0]);
  EXPECT_TRUE(group.AwaitLeader() != nullptr && group[0].Put("a").ok() && group[0].Put("b").ok());
  group[0].link.DeliverLate();
  return group.RecordsInEtcd() == 2;
}

bool SlowSeedCatchesUp(LogGroup& group) {
  group.options.keep_for_absent_bytes = 10'000;
  group.Form(2);
  GroupMaster& joiner = group.Add();
  joiner.may_seed = false;
  group.Start(joiner);
  EXPECT_TRUE(group.RunUntil(1000, [&] { return joiner.role == MasterRole::kNeedsSeed; }));
  const StoreContents copy = group[1].Contents();
  EXPECT_TRUE(group.Load(500));
  joiner.ReplaceStore(group[0].store->cluster(), copy);
  group.Start(joiner);
  group.RunFor(2000);
  return group.StoresAreEqual() && group.RecordsInEtcd() == 0;
}

bool LogStaysShortWithStandbyDead(LogGroup& group) {
  group.options.keep_for_absent_bytes = 100'000;
  group.Form();
  group[2].Kill();
  return group.Load(1000) && group.RecordsInEtcd() < 200;
}

bool QuotaIsNeverReached(LogGroup& group) {
  group.etcd.limits().quota_bytes = 1'500'000;
  group.Form();
  return group.Load(3000) && group[0].process->counters().etcd_errors == 0;
}

bool SecondMasterWithOneNameExits(LogGroup& group) {
  group.Form();
  GroupMaster& twin = group.Add();
  twin.options.name = "m1";
  group.Start(twin);
  group.RunFor(5000);
  return twin.exit_status.code() == StatusCode::kAlreadyExists && twin.seeds == 0 &&
         group[1].role == MasterRole::kStandby;
}

bool JoinedMasterAwaitsTheConversion(LogGroup& group) {
  GroupMaster& single = group.Add();
  GroupMaster& joined = group.Add();
  const Uuid cluster = single.store->cluster();
  single.Edit([](MetaTxn* txn) { Initialize({}, txn); });
  single.options.marks =
      joined.options.marks = [cluster] { return std::vector<ClusterMark>{{cluster, "mark"}}; };
  group.Start(joined);
  group.RunFor(5000);
  group.Start(single);
  group.RunFor(5000);
  return single.role == MasterRole::kLeader && joined.store->cluster() == cluster;
}

// Returns who leads after a single master has met the log that an empty one founded.
bool SingleLeadsAfterEarlyFounding(LogGroup& group, const std::string& other_key, bool used) {
  GroupMaster& single = group.Add();
  GroupMaster& early = group.Add();
  single.Edit([](MetaTxn* txn) { Initialize({}, txn); });
  early.Edit([used](MetaTxn* txn) {
    Initialize({}, txn);
    proto::InodeRecord root = *LoadInode(*txn, kRootInode);
    root.set_last_entry(used ? 1 : 0);
    txn->Put(Family::kInodes, keys::Inode(kRootInode), root.SerializeAsString());
  });
  single.options.key_id = [] { return std::string("key"); };
  early.options.key_id = [other_key] { return other_key; };
  group.Start(early);
  group.RunFor(5000);
  EXPECT_EQ(early.role, MasterRole::kLeader);
  group.Start(single);
  group.RunFor(10'000);
  EXPECT_NE(single.role == MasterRole::kLeader, early.role == MasterRole::kLeader);
  return single.role == MasterRole::kLeader;
}

bool UsedClusterKeepsItsLog(LogGroup& group) { return !SingleLeadsAfterEarlyFounding(group, "key", true); }

TEST(GivingWayTest, AnUnusedClusterGivesWayOnlyToItsOwnKey) {
  for (const std::string key : {"key", "other", ""}) {
    LogGroup group;
    EXPECT_EQ(SingleLeadsAfterEarlyFounding(group, key, false), key == "key") << key;
  }
}

struct RuleScenario {
  LogRule rule;
  const char* name;
  bool (*run)(LogGroup&);
};

#define SCENARIO(rule, function) \
  RuleScenario { LogRule::rule, #function "_" #rule, function }
// A comment names the hazard that the rule below it guards against.
constexpr RuleScenario kRuleScenarios[] = {
    // A deposed leader appends.
    SCENARIO(kAppendIsFenced, DeposedLeaderCannotAppend),
    // An append times out and is executed later.
    SCENARIO(kAmbiguousIsResent, LateAppendIsCommittedOnce),
    // A thawed leader answers from stale state.
    SCENARIO(kWindowGatesOutput, ThawedLeaderAnswersNoRead),
    // A slow reply extends the window.
    SCENARIO(kWindowFromSending, SlowReplyOpensNoWindow),
    SCENARIO(kWindowFromSending, ResendCountsFromFirstAttempt),
    // A new leader serves inside the old window.
    SCENARIO(kWaitOutWindow, WindowsNeverOverlap),
    SCENARIO(kWaitOutWindow, LeadersOwnWindowIsWaitedOut),
    // Clocks run at different speeds.
    SCENARIO(kDriftMargin, SlowClockCausesNoOverlap),
    // A leader answers after it resigned.
    SCENARIO(kSilentBeforeResign, ResigningLeaderIsSilent),
    // A lagging standby wins the election.
    SCENARIO(kCatchUpBeforeLeading, NewLeaderHasEverything),
    // A batch exceeds etcd's request limit.
    SCENARIO(kBatchesAreSplit, BatchAboveRequestLimitArrives),
    // A leader dies between the parts of a batch.
    SCENARIO(kOrphansAreDeleted, UnfinishedBatchLeavesNoTrace),
    // One machine's keys reach another.
    SCENARIO(kLocalKeysStayLocal, LocalKeyReachesNoStandby),
    // A standby falls behind the trimmed log.
    SCENARIO(kGapsAreDetected, StandbyBehindTheTrimSeeds),
    // etcd is restored from a snapshot.
    SCENARIO(kChainIsChecked, StoreAheadOfEtcdDoesNotLead),
    SCENARIO(kChainIsChecked, StoreOfAnotherHistoryIsKept),
    // A lagging standby matches the restored etcd.
    SCENARIO(kPeersWitnessTheLog, LaggingStandbyDoesNotLeadRestoredEtcd),
    // All masters lose power after a trim.
    SCENARIO(kTrimOnlyDurable, SomebodyLeadsAfterPowerCut),
    // A trim is executed after its term.
    SCENARIO(kTrimIsFenced, LateTrimSparesTheNextLog),
    // The log is trimmed during seeding.
    SCENARIO(kSeedingPinsTheLog, SlowSeedCatchesUp),
    // A dead standby fills etcd.
    SCENARIO(kAbsentAreLeftBehind, LogStaysShortWithStandbyDead),
    // Old revisions fill etcd.
    SCENARIO(kHistoryIsCompacted, QuotaIsNeverReached),
    // Two masters have one name.
    SCENARIO(kNamesAreUnique, SecondMasterWithOneNameExits),
    SCENARIO(kOnlyOwnIsFounded, JoinedMasterAwaitsTheConversion),
    SCENARIO(kOnlyUnusedGivesWay, UsedClusterKeepsItsLog),
    SCENARIO(kAllWitnessesConfirm, DeafWitnessLacksNothing),
    SCENARIO(kNoCommitPastAGap, BatchForEtcdBringsEarlierPieces),
    SCENARIO(kSyncBeforeConfirming, PieceOutlastsPowerCut),
    SCENARIO(kPiecesStayUntilLogged, FullTailLosesNothing),
    SCENARIO(kSuccessorAppendsTail, PieceOutlastsPowerCut),
    SCENARIO(kSealBeforeReading, LateSuccessionLosesNothing),
    SCENARIO(kOpenOnChangedHead, SecondLookOpensNoWitness),
    SCENARIO(kWitnessStartsSealed, RestartOpensNoWitness),
    SCENARIO(kOnlyWitnessesSucceed, NewTailEndsNoTerm),
    SCENARIO(kPiecesOfThisEpoch, DroppedPieceStaysDropped),
    SCENARIO(kDamageIsNoEnd, RottenTailEndsNoTerm),
    SCENARIO(kOldTailsAreDetected, OldTailEndsNoTerm),
    SCENARIO(kFirstPieceIsLogged, TailOfAnEarlierListEndsNoTerm),
    SCENARIO(kFirstPieceIsLogged, TailOfAnEarlierTermEndsNoTerm),
    SCENARIO(kTearIsAnEnd, TailsTornAlikeLeaveALeader),
    SCENARIO(kTearShowsOldSector, RottenTailEndsNoTerm),
    SCENARIO(kIdleLogNeedsNoTail, CopyOfAnIdleGroupHasALeader),
    SCENARIO(kIdleNoteBindsWhenSent, PieceBesideTheIdleNoteIsKept),
    SCENARIO(kAppliedBytesAreSkipped, FormerLeaderNeverGoesBack),
};
#undef SCENARIO

class LogRuleTest : public testing::TestWithParam<RuleScenario> {};

TEST_P(LogRuleTest, HoldsWithAllRules) {
  LogGroup group;
  EXPECT_TRUE(GetParam().run(group));
}

TEST_P(LogRuleTest, FailsWithoutItsRule) {
  LogGroup group;
  group.options.rules.broken = GetParam().rule;
  EXPECT_FALSE(GetParam().run(group));
}

INSTANTIATE_TEST_SUITE_P(All, LogRuleTest, testing::ValuesIn(kRuleScenarios),
                         [](const auto& test) { return test.param.name; });

TEST(LogRulesTest, EveryRuleHasAScenario) {
  std::set<LogRule> covered;
  for (const RuleScenario& scenario : kRuleScenarios) covered.insert(scenario.rule);
  EXPECT_EQ(covered.size(), static_cast<size_t>(LogRule::kAppliedBytesAreSkipped));
}

}  // namespace
}  // namespace cairn::master
