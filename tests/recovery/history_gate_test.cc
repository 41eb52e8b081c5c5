#include "master/recovery/history_gate.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/clock.h"
#include "master/recovery/backup_folder.h"
#include "master/recovery/lineage.h"
#include "master/state/lost_disks.h"
#include "master/state/state_machine.h"
#include "master/store/memory_store.h"
#include "master/store/shared_keys.h"
#include "tests/state/temp_dir.h"

namespace cairn::master {
namespace {

class HistoryGateTest : public testing::Test {
 protected:
  using State = HistoryGate::State;
  struct Stream final : ServerChannel {
    void Send(proto::MasterToChunkserver) override {}
    void Close(const Status& status) override { closed = status; }
    Status closed;
  };

  // Three servers that have the mark of log index 100.
  void SetUp() override {
    Initialize({}, &txn_);
    StartAt(0);
    for (const uint32_t id : {1, 2, 3}) {
      servers_.AddKnown(ServerId(id), {}, 0);
      servers_.Find(ServerId(id))->up = true;
      servers_.Find(ServerId(id))->heard_ns = 1;
      RecordAbilities(&txn_, ServerId(id), {Features::Own(), kMaxFeatureLevel});
    }
    const auto marks = gate_->DueMarks(100, 0);
    ASSERT_EQ(marks.size(), 3u);
    mark_ = marks[0].second;
    mark_.set_epochs_below(1000);
  }
  void StartAt(uint64_t log_index, HistoryGate::Log log = HistoryGate::Log::kLocal) {
    SetAppliedIndex(log_index, &txn_);
    gate_.emplace(&writer_, &servers_, "ours").Start(0, log);
  }
  bool Register(uint32_t id, const std::string& cluster = "ours") {
    auto message = std::make_shared<proto::ChunkserverMessage>();
    message->mutable_register_()->set_cluster_id(cluster);
    message->mutable_register_()->set_server(id);
    *message->mutable_register_()->mutable_history() = mark_;
    Event event = ServerMessageEvent{stream_, message};
    return gate_->Admit(event, 0);
  }
  State After(int64_t seconds) {
    gate_->Advance(seconds * kNanosPerSecond);
    return gate_->state();
  }

  std::unique_ptr<MetaStore> store_ = NewMemoryStore(Uuid{7, 7});
  MetaTxn txn_{store_->Latest()};
  OfflineWriter writer_{&txn_};
  ServerRegistry servers_{ServerRegistry::Options{}};
  std::optional<HistoryGate> gate_;
  proto::HistoryMark mark_;
  std::shared_ptr<Stream> stream_ = std::make_shared<Stream>();
};

TEST_F(HistoryGateTest, OpensAtOnceWhenAllConfirmAndDeliversWhatItHeld) {
  StartAt(100);
  for (const uint32_t id : {1, 2, 3}) EXPECT_FALSE(Register(id));
  EXPECT_EQ(gate_->Advance(0).size(), 3u);
  EXPECT_TRUE(gate_->open());
  EXPECT_TRUE(stream_->closed.ok());
}

TEST_F(HistoryGateTest, WaitsTheLongerTheFewerConfirm) {
  StartAt(100);
  Register(1);
  Register(2);
  EXPECT_EQ(After(1), State::kWaiting);
  EXPECT_EQ(After(2), State::kConfirmed);
  StartAt(110);
  Register(1);
  EXPECT_EQ(After(9), State::kWaiting);
  EXPECT_EQ(After(10), State::kConfirmed);
  StartAt(120);
  EXPECT_EQ(After(100'000), State::kWaiting);
  for (const uint32_t id : {1, 2, 3}) servers_.Find(ServerId(id))->mode = proto::SERVER_REMOVED;
  EXPECT_EQ(After(100'001), State::kConfirmed);
}

TEST_F(HistoryGateTest, AFailoverWaitsOnlyBrieflyForDeadServersButStillNeedsAWitness) {
  StartAt(100, HistoryGate::Log::kReplicated);
  Register(1);
  Register(2);
  EXPECT_EQ(After(0), State::kWaiting);
  EXPECT_EQ(gate_->Advance(250 * kNanosPerMilli).size(), 2u);
  StartAt(110, HistoryGate::Log::kReplicated);
  EXPECT_EQ(After(1), State::kWaiting);
  Register(1);
  EXPECT_EQ(After(1), State::kConfirmed);
  mark_.set_log_index(101);
  Register(2);
  EXPECT_THAT(gate_->Reason(), testing::HasSubstr("--recover-etcd"));
}

TEST_F(HistoryGateTest, AConflictStopsTheBackupsOfStandbysUntilAGateOpens) {
  StartAt(99, HistoryGate::Log::kReplicated);
  Register(1);
  ASSERT_TRUE(store_->Commit(&txn_).ok());
  const TempDir dir;
  EXPECT_THAT(BackupFolder(store_.get(), dir.Sub("b"), 1).Add(0).message(),
              testing::HasSubstr("out of date"));
  StartAt(200, HistoryGate::Log::kReplicated);
  mark_.set_log_index(99);
  Register(2);
  EXPECT_EQ(After(1), State::kConfirmed);
  EXPECT_FALSE(txn_.Get(Family::kMeta, kHistoryConflictKey));
}

TEST_F(HistoryGateTest, OneEntryBehindIsAConflictHoweverLongTheLogGrowsAfterwards) {
  for (const uint64_t log_index : {99, 5000}) {
    StartAt(log_index);
    Register(1);
    EXPECT_EQ(After(60), State::kConflict);
  }
  EXPECT_THAT(stream_->closed.message(), testing::HasSubstr("--accept-rollback"));
}

TEST_F(HistoryGateTest, AMarkOfAnotherBranchStopsAMasterThatServes) {
  EXPECT_TRUE(Register(1));
  mark_.set_run(mark_.run() + 1);
  mark_.set_log_index(5);
  EXPECT_FALSE(Register(2));
  EXPECT_EQ(After(0), State::kConflict);
}

TEST_F(HistoryGateTest, AMachineThatWasRolledBackWithItsMemoryStaysInConflictAfterARestart) {
  mark_.set_log_index(101);
  EXPECT_FALSE(Register(1));
  StartAt(200);
  Register(1);
  EXPECT_EQ(After(60), State::kConflict);
}

TEST_F(HistoryGateTest, RemovedServersAndOtherClustersHaveNoSay) {
  mark_.set_run(mark_.run() + 1);
  servers_.Find(ServerId(1))->mode = proto::SERVER_REMOVED;
  Register(1);
  Register(2, "theirs");
  EXPECT_TRUE(gate_->open());
}

TEST_F(HistoryGateTest, ARestoreCoversTheHistoryBeforeItOnly) {
  NoteLostDisk(&txn_, ServerId{}, Epoch(1000));
  mark_.set_run(mark_.run() + 1);
  EXPECT_TRUE(Register(1));
  mark_.set_epochs_below(1001);
  EXPECT_FALSE(Register(1));
  EXPECT_EQ(ForeignLimits(txn_).epochs_below(), 1001u);
}

TEST_F(HistoryGateTest, OlderServersGetNoMarkAndAreNotWaitedFor) {
  for (const uint32_t id : {1, 2, 3}) RecordAbilities(&txn_, ServerId(id), {});
  StartAt(100);
  EXPECT_TRUE(gate_->open());
  EXPECT_TRUE(gate_->DueMarks(200, 0).empty());
}

}  // namespace
}  // namespace cairn::master
