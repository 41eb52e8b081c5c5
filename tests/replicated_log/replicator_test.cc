#include <gtest/gtest.h>

#include <random>
#include <vector>

#include "master/log/local_log.h"
#include "master/replication/log_position.h"
#include "master/state/state_machine.h"
#include "master/store/feature_level.h"
#include "master/store/shared_keys.h"
#include "tests/replicated_log/log_group.h"

namespace cairn::master {
namespace {

class ReplicatorTest : public testing::Test, public LogGroup {
 protected:
  GroupMaster& AddSingleMaster() {
    GroupMaster& master = Add();
    master.Edit([](MetaTxn* txn) { Initialize({}, txn); });
    return master;
  }
};

TEST_F(ReplicatorTest, EmptyMastersFoundOneLogAndShareItsSecrets) {
  for (int i = 0; i < 3; ++i) Start(Add());
  RunFor(10);
  // m1 founds the log between m0's read and m0's attempt.
  masters[0].link.before_next_reply = [&] { Step(masters[1]); };
  ASSERT_EQ(AwaitLeader(), &masters[1]);
  RunFor(1000);
  EXPECT_TRUE(StoresAreEqual());
  for (const GroupMaster& master : masters) {
    const ReplicationView view = master.process->View();
    EXPECT_EQ(view.leader_address, "m1:7000");
    EXPECT_EQ(view.identity.peer_secret(), "secret of m1");
    EXPECT_EQ(view.identity.admin_token(), "token of m1");
    EXPECT_EQ(view.members.size(), 3U);
  }
}

TEST(LogFoundingTest, SurvivesAPowerCutAtEveryRequest) {
  for (const KvFault fault : {KvFault::kLostRequest, KvFault::kLostReply}) {
    for (int last = 1; last < 10; ++last) {
      LogGroup group;
      GroupMaster& master = group.Add();
      master.Edit([](MetaTxn* txn) { Initialize({}, txn); });
      ASSERT_TRUE(master.store->SyncLog().ok());
      int requests = 0;
      StoreContents disk;
      master.link.fault = [&](const KvTxn&) {
        if (++requests != last) return requests < last ? KvFault::kNone : KvFault::kNoQuorum;
        disk = master.store->synced;
        return fault;
      };
      group.Start(master);
      ASSERT_TRUE(group.RunUntil(5000, [&] { return requests >= last; }));
      master.link.fault = nullptr;
      master.ReplaceStore(master.store->cluster(), disk);
      group.Start(master);
      ASSERT_EQ(group.AwaitLeader(), &master) << last;
      master.CutPower();
      EXPECT_TRUE(IsReplicated(*master.store->Latest()) && !master.Has(std::string(kFoundingKey))) << last;
    }
  }
}

TEST_F(ReplicatorTest, MigrationNeedsTheFeatureLevel) {
  GroupMaster& master = AddSingleMaster();
  master.Edit([](MetaTxn* txn) { SetFeatureLevel(txn, kReplicatedFeatureLevel - 1); });
  const StoreContents before = master.Contents();
  Start(master);
  EXPECT_EQ(AwaitLeader(1000), nullptr);
  EXPECT_TRUE(master.Says("feature level 3"));
  EXPECT_TRUE(master.Contents() == before);
}

TEST_F(ReplicatorTest, TailLostBeforeMigrationIsRememberedUntilRecovered) {
  AddSingleMaster().Edit([](MetaTxn* txn) { txn->Put(Family::kMeta, kTailBootKey, kRestored); });
  Form();
  for (size_t i = 1; i < 3; ++i) {
    masters[i - 1].Kill();
    ASSERT_EQ(AwaitLeader(), &masters[i]);
    MetadataLog& log = masters[i].process->log();
    MetaTxn batch(log.store().Latest());
    log.BeginTerm(&batch);
    EXPECT_EQ(log.tail_may_be_missing(), i == 1);
    log.TailRecovered(&batch);
    ASSERT_TRUE(log.Append(&batch, 1).ok());
  }
}

TEST_F(ReplicatorTest, AppendIsOneRequestWithTwoPutsAndLittleOverhead) {
  Form();
  std::vector<KvTxn> sent;
  masters[0].link.fault = [&](const KvTxn& txn) {
    sent.push_back(txn);
    return KvFault::kNone;
  };
  ASSERT_TRUE(masters[0].Put("k", "v").ok());
  ASSERT_EQ(sent.size(), 1U);
  ASSERT_EQ(sent[0].puts.size(), 2U);
  EXPECT_TRUE(sent[0].reads.empty() && sent[0].deletes.empty());
  EXPECT_LT(sent[0].puts[0].value.size() + sent[0].puts[1].value.size(), 64U);
}

TEST_F(ReplicatorTest, IdleLeaderStaysAndDeadOneIsReplacedAfterItsWindow) {
  Form();
  RunFor(10'000);
  EXPECT_EQ(masters[1].process->View().epoch, 1U);
  masters[0].Kill();
  EXPECT_NE(AwaitLeader(2300), nullptr);
}

TEST_F(ReplicatorTest, HandoverGoesToTheNamedMasterOrElseToAnother) {
  Form();
  EXPECT_EQ(masters[0].process->ChooseSuccessor("m9").code(), StatusCode::kNotFound);
  EXPECT_EQ(masters[0].process->ChooseSuccessor("m0").code(), StatusCode::kFailedPrecondition);
  ASSERT_TRUE(masters[0].process->Resign(*masters[0].process->ChooseSuccessor("m2")).ok());
  EXPECT_FALSE(masters[0].Put("late").ok());
  ASSERT_EQ(AwaitLeader(20), &masters[2]);
  masters[0].Kill();
  ASSERT_TRUE(masters[2].process->Resign("m0").ok());
  ASSERT_EQ(AwaitLeader(600), &masters[1]);
  RunFor(4000);
  EXPECT_EQ(masters[1].process->ChooseSuccessor("m0").code(), StatusCode::kFailedPrecondition);
  EXPECT_EQ(*masters[1].process->ChooseSuccessor(""), "m2");
}

TEST_F(ReplicatorTest, OnlyAMasterThatIsDownIsRemoved) {
  Form();
  Replicator& other = *masters[1].process;
  EXPECT_EQ(other.RemoveMember("m0").code(), StatusCode::kFailedPrecondition);
  ASSERT_TRUE(masters[0].process->Stop().ok());
  masters[0].Kill();
  EXPECT_NE(AwaitLeader(20), nullptr);
  EXPECT_TRUE(other.RemoveMember("m0").ok());
  EXPECT_EQ(other.RemoveMember("m0").code(), StatusCode::kNotFound);
  masters[2].Kill();
  RunFor(4000);
  EXPECT_TRUE(other.RemoveMember("m2").ok());
  EXPECT_EQ(other.View().members.size(), 1U);
}

TEST_F(ReplicatorTest, RestartKeepsItsNameButACopyOfARunningMasterDoesNot) {
  Form();
  masters[1].Kill();
  Start(masters[1]);
  RunFor(50);
  EXPECT_EQ(masters[1].role, MasterRole::kStandby);
  RunFor(3000);
  GroupMaster& twin = Add();
  twin.options = masters[1].options;
  Start(twin);
  RunFor(5000);
  EXPECT_EQ(twin.exit_status.code(), StatusCode::kAlreadyExists);
  EXPECT_EQ(masters[1].role, MasterRole::kStandby);
}

TEST_F(ReplicatorTest, ServiceReturnsWithTheQuorum) {
  Form();
  for (GroupMaster& master : masters) master.link.fault = [](const KvTxn&) { return KvFault::kNoQuorum; };
  EXPECT_EQ(masters[0].Put("refused").code(), StatusCode::kUnavailable);
  EXPECT_EQ(AwaitLeader(), nullptr);
  for (GroupMaster& master : masters) {
    EXPECT_TRUE(master.Says("no etcd quorum"));
    master.link.fault = nullptr;
  }
  ASSERT_NE(AwaitLeader(50), nullptr);
  for (const MemberView& member : masters[0].process->View().members) EXPECT_TRUE(member.alive);
}

TEST_F(ReplicatorTest, WipedMasterWaitsForAStore) {
  Form(2);
  masters[0].Kill();
  masters[1].ReplaceStore(Uuid{9, 9}, {});
  Start(masters[1]);
  EXPECT_EQ(AwaitLeader(), nullptr);
  Start(masters[0]);
  RunFor(3000);
  EXPECT_TRUE(masters[1].Has("first"));
}

TEST_F(ReplicatorTest, StoresOfOtherClustersAndLogsAreLeftAlone) {
  Form(1);
  GroupMaster& foreign = AddSingleMaster();
  GroupMaster& single = Add();
  single.ReplaceStore(masters[0].store->cluster(), foreign.Contents());
  masters[0].Kill();
  Start(foreign);
  Start(single);
  EXPECT_EQ(AwaitLeader(), nullptr);
  EXPECT_TRUE(foreign.Says("belongs to cluster"));
  EXPECT_EQ(foreign.process->View().identity.admin_token(), "");
  EXPECT_FALSE(etcd.contents().contains("/cairn/members/m1"));
  EXPECT_TRUE(single.Says("another log"));
}

TEST_F(ReplicatorTest, RecoveryReseedsOnlyStoresThatAreNotAhead) {
  Form();
  ASSERT_TRUE(masters[0].Put("only on m0").ok());
  etcd = ModelKv();
  RunFor(1000);
  Start(Add());
  EXPECT_EQ(AwaitLeader(), nullptr);
  for (const GroupMaster& master : masters) EXPECT_TRUE(master.Says("--recover-etcd"));
  masters[1].Kill();
  CloseLog(masters[1]);
  EXPECT_EQ(AwaitLeader(), nullptr);
  Start(masters[1]);
  RunFor(2000);
  EXPECT_EQ(masters[0].role, MasterRole::kRefused);
  EXPECT_EQ(masters[1].role, MasterRole::kLeader);
  masters[0].Kill();
  EXPECT_TRUE(StoresAreEqual());
}

TEST_F(ReplicatorTest, OldCopyThatFoundsOverAClosedLogReplacesNoStore) {
  const StoreContents old_copy = AddSingleMaster().Contents();
  Form(2);
  masters[0].Kill();
  CloseLog(masters[0]);
  masters[0].ReplaceStore(masters[0].store->cluster(), old_copy);
  Start(masters[0]);
  RunFor(2000);
  EXPECT_TRUE(masters[1].Says("another log") && masters[1].Has("first"));
}

TEST_F(ReplicatorTest, FullDiskEndsTheTermAndIoErrorTheProcess) {
  Form();
  masters[0].store->commit_error = Status(StatusCode::kNoSpace, "disk full");
  EXPECT_EQ(masters[0].Put("committed").code(), StatusCode::kUnavailable);
  ASSERT_EQ(AwaitLeader(20), &masters[1]);
  RunFor(100);
  EXPECT_TRUE(masters[0].Says("disk full"));
  masters[0].store->commit_error = Status::Ok();
  RunFor(100);
  EXPECT_TRUE(masters[0].Has("committed") && StoresAreEqual());

  masters[1].store->commit_error = masters[2].store->commit_error =
      Status(StatusCode::kIoError, "disk failed");
  EXPECT_EQ(masters[1].Put("next").code(), StatusCode::kIoError);
  EXPECT_EQ(AwaitLeader(20), &masters[0]);
  EXPECT_EQ(masters[1].exit_status.code(), StatusCode::kIoError);
  EXPECT_EQ(masters[2].exit_status.code(), StatusCode::kIoError);
}

TEST_F(ReplicatorTest, NearlyFullLeaderHandsOverOnlyToAMasterWithRoom) {
  options.min_free_bytes = 1000;
  Form();
  masters[0].store->room_bytes = masters[1].store->room_bytes = 1999;
  masters[1].process->SetDetails("backed up");
  RunFor(3000);
  ASSERT_EQ(masters[2].role, MasterRole::kLeader);
  const ReplicationView view = masters[2].process->View();
  EXPECT_EQ(view.members[1].record.details(), "backed up");
  masters[2].store->room_bytes = 1000;
  RunFor(3000);
  EXPECT_EQ(masters[2].process->View().epoch, view.epoch);
  masters[2].store->room_bytes = 999;
  Step(masters[2]);
  EXPECT_EQ(masters[2].role, MasterRole::kStandby);
}

TEST_F(ReplicatorTest, FullEtcdIsClearedWithoutAnOperator) {
  etcd.limits().quota_bytes = 1'000'000;
  Form();
  masters[2].Kill();
  ASSERT_FALSE(Load(2000));
  EXPECT_TRUE(etcd.alarm());
  const GroupMaster* leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  EXPECT_TRUE(leader->Put("again").ok());
  EXPECT_LT(etcd.database_bytes(), 300'000U);
}

TEST_F(ReplicatorTest, LogIsKeptForAnAbsentStandbyForAWhile) {
  options.keep_for_absent_ns = 10 * kNanosPerSecond;
  Form();
  masters[2].Kill();
  ASSERT_TRUE(Load(600));
  EXPECT_EQ(RecordsInEtcd(), 600U);
  EXPECT_EQ(masters[1].process->View().members[2].lag_batches, 600U);
  RunFor(6000);
  EXPECT_EQ(RecordsInEtcd(), 0U);
}

TEST_F(ReplicatorTest, LogIsKeptLongerForTheOnlyOtherCopyButStaysBounded) {
  options.keep_for_absent_ns = 0;
  options.keep_for_second_copy_bytes = options.keep_for_live_bytes = 1'000'000;
  Form(2);
  masters[1].Kill();
  ASSERT_TRUE(Load(600));
  EXPECT_EQ(RecordsInEtcd(), 600U);
  Add().may_seed = false;
  Start(masters[2]);
  ASSERT_TRUE(Load(1000));
  EXPECT_LT(RecordsInEtcd(), 100U);
}

TEST_F(ReplicatorTest, StandbyCommitsAtADigestMarkAndStopsAtAnUnknownLevel) {
  Form(2);
  ASSERT_TRUE(masters[0].Put(std::string(kDigestMarkKey)).ok());
  const StoreContents marked = masters[0].Contents();
  ASSERT_TRUE(masters[0].Put("after").ok() && masters[0].Put(std::string(kFeatureLevelKey), "99").ok());
  Step(masters[1]);
  EXPECT_TRUE(masters[1].Contents() == marked);
  masters[0].Kill();
  EXPECT_EQ(AwaitLeader(), nullptr);
  EXPECT_TRUE(masters[1].Has("after") && masters[1].Says("upgrade this master"));
}

void DisturbOneMaster(LogGroup& group, std::mt19937& random) {
  GroupMaster& master = group[random() % 3];
  if (master.process == nullptr) return group.Start(master);
  switch (random() % 12) {
    case 0:
      return master.Kill();
    case 1:
      return master.CutPower();
    case 2:
      master.frozen = true;
      break;
    case 3:
      (void)master.process->Resign("m" + std::to_string(random() % 3));
      break;
    case 4:
      return master.link.DeliverLate();
    default:
      master.frozen = false;
  }
}

TEST(LogPropertyTest, NothingAcknowledgedIsLostUnderRandomFaults) {
  size_t total = 0;
  for (uint32_t seed = 1; seed <= 15; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    LogGroup group;
    group.options.part_bytes = 100;
    group.options.page_bytes = 300;
    group.options.keep_for_absent_bytes = group.options.keep_for_second_copy_bytes = 1000;
    group.Form();
    for (GroupMaster& master : group.masters)
      master.link.fault = [&](const KvTxn&) {
        return random() % 15 == 0 ? static_cast<KvFault>(1 + random() % 4) : KvFault::kNone;
      };
    std::vector<std::string> acknowledged = {"first"};
    for (int round = 0; round < 200; ++round) {
      DisturbOneMaster(group, random);
      group.RunFor(static_cast<int64_t>(random() % 600));
      for (const GroupMaster& master : group.masters) {
        if (master.role != MasterRole::kLeader || master.frozen) continue;
        const std::string key = std::to_string(++group.last_id);
        if (!master.Put(key, std::string(random() % 500, 'r')).ok()) continue;
        ASSERT_TRUE(master.Has(acknowledged.back()));
        acknowledged.push_back(key);
      }
    }
    for (GroupMaster& master : group.masters) {
      ASSERT_EQ(master.exit_status.ToString(), "ok");
      master.link.fault = nullptr;
      master.frozen = false;
      if (master.process == nullptr) group.Start(master);
    }
    group.RunFor(8000);
    ASSERT_NE(group.AwaitLeader(0), nullptr);
    ASSERT_TRUE(group.StoresAreEqual());
    ASSERT_FALSE(group.windows_overlapped);
    ASSERT_EQ(group.RecordsInEtcd(), 0U);
    for (const std::string& key : acknowledged) ASSERT_TRUE(group[0].Has(key));
    total += acknowledged.size();
  }
  EXPECT_GT(total, 750U);
}

}  // namespace
}  // namespace cairn::master
