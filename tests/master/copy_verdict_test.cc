#include "master/repair/copy_verdict.h"

#include <gtest/gtest.h>

#include "master/state/records.h"

namespace cairn::master {
namespace {

Stamp At(uint64_t epoch, uint64_t seq) { return {Epoch(epoch), seq}; }

// Written up to 7:5, and then repaired in epoch 9.
proto::ChunkRecord Repaired() {
  proto::ChunkRecord record;
  record.set_epoch(9);
  record.set_unchanged_in_epoch(9);
  *record.mutable_base() = ToProto(At(7, 5));
  *record.mutable_sealed() = ToProto(At(9, 5));
  record.set_length(100);
  return record;
}

CopyAge AgeAt(Stamp stamp, const proto::ChunkRecord& record = Repaired()) {
  return AgeOfCopy({.chunk = ChunkId(1), .accepted = stamp, .length = 100}, record);
}

TEST(CopyAgeTest, OnlyTheSealAndItsUnchangedBaseAreTheSame) {
  EXPECT_EQ(AgeAt(At(9, 5)), CopyAge::kSame);
  EXPECT_EQ(AgeAt(At(7, 5)), CopyAge::kSame);
  EXPECT_EQ(AgeAt(At(6, 5)), CopyAge::kLikelySame);
  EXPECT_EQ(AgeAt(At(8, 5)), CopyAge::kLikelySame);
  EXPECT_EQ(AgeAt(At(7, 4)), CopyAge::kOlder);
  EXPECT_EQ(AgeAt({}), CopyAge::kOlder);
  EXPECT_EQ(AgeAt(At(7, 6)), CopyAge::kDiverged);
  EXPECT_EQ(AgeAt(At(9, 6)), CopyAge::kNewer);
  EXPECT_EQ(AgeAt(At(10, 5)), CopyAge::kNewer);
}

TEST(CopyAgeTest, TheBaseCountsOnlyWhileTheRecordVouchesForIt) {
  proto::ChunkRecord record = Repaired();
  record.clear_unchanged_in_epoch();  // a loss was accepted, or an older master made the change
  EXPECT_EQ(AgeAt(At(7, 5), record), CopyAge::kLikelySame);
  record = Repaired();
  record.set_epoch(11);
  EXPECT_EQ(AgeAt(At(7, 5), record), CopyAge::kLikelySame);
  record.mutable_sealed()->set_epoch(11);
  EXPECT_EQ(AgeAt(At(7, 5), record), CopyAge::kLikelySame);
}

TEST(CopyAgeTest, ADamagedOrShortCopyIsOlder) {
  const replication::ReplicaInfo same{.chunk = ChunkId(1), .accepted = At(7, 5), .length = 100};
  std::vector copies(3, same);
  copies[0].corrupt = true;
  copies[1].tombstone = Epoch(8);
  copies[2].length = 99;
  for (const auto& copy : copies) EXPECT_EQ(AgeOfCopy(copy, Repaired()), CopyAge::kOlder);
}

// By current members from 0 on: k keep, e erase, q quarantine, r readmit.
std::string Verdicts(SurplusFacts facts) {
  std::string verdicts;
  for (; facts.current_members <= facts.replicas; ++facts.current_members)
    verdicts += "keqr"[static_cast<int>(JudgeSurplus(facts))];
  return verdicts;
}

TEST(CopyVerdictTest, TruthTable) {
  struct Row {
    CopyAge age;
    bool returned, record_may_lag;
    const char *of_three_replicas, *of_stripe_3_plus_2, *in_the_way;
  };
  using enum CopyAge;
  for (const Row& row : std::vector<Row>{
           {kOlder, false, false, "kkke", "kkkkke", "kkkeee"},
           {kOlder, true, false, "kkke", "kkkkke", "kkkeee"},
           {kLikelySame, false, false, "kkke", "kkkkke", nullptr},
           {kLikelySame, true, false, "kkkr", "kkkkkr", nullptr},
           {kSame, false, false, "kkke", "kkkkke", nullptr},
           {kSame, true, false, "kkkr", "kkkkkr", nullptr},
           {kDiverged, false, false, "kkkq", "kkkkkq", nullptr},
           {kDiverged, true, false, "kkkq", "kkkkkq", nullptr},
           {kNewer, false, false, "kkqq", "kkkkkq", "kkkqqq"},
           {kNewer, true, false, "kkqq", "kkkkkq", "kkkqqq"},
           {kNewer, false, true, "kkkk", "kkkkkk", "kkkkkk"},
           {kNewer, true, true, "kkkk", "kkkkkk", "kkkkkk"},
       }) {
    SurplusFacts facts{.age = row.age,
                       .sealed = true,
                       .record_may_lag = row.record_may_lag,
                       .returned = row.returned,
                       .replicas = 3,
                       .write_quorum = 2};
    EXPECT_EQ(Verdicts(facts), row.of_three_replicas);
    SurplusFacts busy = facts;
    busy.in_work = true;
    EXPECT_EQ(Verdicts(busy), "kkkk");
    SurplusFacts open = facts;
    open.sealed = false;
    EXPECT_EQ(Verdicts(open), "kkkk");
    facts.replicas = 5;
    facts.data_fragments = 3;
    EXPECT_EQ(Verdicts(facts), row.of_stripe_3_plus_2);
    facts.in_the_way = true;
    if (row.in_the_way == nullptr) continue;
    EXPECT_EQ(Verdicts(facts), row.in_the_way);
  }
}

TEST(CopyVerdictTest, AStrayStaysWhileItsRecordOrItsFileMayWantIt) {
  EXPECT_EQ(JudgeStray({}), CopyVerdict::kErase);
  EXPECT_EQ(JudgeStray({.record_may_return = true}), CopyVerdict::kKeep);
  EXPECT_EQ(JudgeStray({.file_may_adopt = true}), CopyVerdict::kKeep);
}

}  // namespace
}  // namespace cairn::master
