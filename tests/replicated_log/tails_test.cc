#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <random>
#include <string>
#include <vector>

#include "master/replication/log_position.h"
#include "master/replication/succession.h"
#include "master/store/feature_level.h"
#include "tests/replicated_log/log_group.h"

namespace cairn::master {
namespace {

TEST(TailsTest, ChangesReachEtcdInBulkAndAnIdleLeaderCatchesUpWithIt) {
  LogGroup group;
  group.FormWithTails();
  const int64_t revision = group.etcd.revision();
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(group[0].Offer(std::to_string(i)));
  EXPECT_EQ(group.etcd.revision(), revision);
  group.RunFor(300);
  EXPECT_TRUE(group.StoresAreEqual());
}

TEST(TailsTest, AWitnessThatKeepsFailingIsGivenUpAndTriedAgain) {
  LogGroup group;
  group.FormWithTails();
  group[2].deaf = true;
  for (int i = 0; i < 300; ++i) ASSERT_TRUE(group[0].Offer("key"));
  group.RunFor(10);
  EXPECT_LT(group[0].process->counters().tail_fallbacks, 110U);
  EXPECT_TRUE(group[0].process->View().why_no_tails.ends_with("master m2: it is silent"));
  EXPECT_TRUE(group.AwaitTails());
}

TEST(TailsTest, IfEveryTailIsDamagedTheLongestCounts) {
  LogGroup group;
  group.FormWithTails();
  ASSERT_TRUE(group[0].Offer("answered"));
  for (GroupMaster& master : group.masters) {
    master.CutPower();
    master.tail.written.at(master.tail.written.find("answered") +
                           (&master == &group[2] ? 2 * TailDisk::kBlockBytes : 0)) = '!';
    group.Start(master);
  }
  EXPECT_EQ(group.AwaitLeader(), &group[2]);
  EXPECT_TRUE(group[2].Has("answered"));
}

TEST(TailsTest, ATailThatWasPutBackByMomentsYieldsToOneThatHasReported) {
  LogGroup group;
  group.FormWithTails();
  const std::string old = group[1].tail.written;
  ASSERT_TRUE(group[0].Offer("a") && group[0].Offer("b"));
  std::ranges::for_each(group.masters, &GroupMaster::Kill);
  group[1].tail.written = old;
  group.Start(group[1]);
  group.RunFor(1000);
  group.Start(group[2]);
  EXPECT_EQ(group.AwaitLeader(), &group[2]);
}

TEST(TailsTest, AStandbyThatReadAnOldHeadSendsNoOversizedRequest) {
  LogGroup group;
  group.options.part_bytes = 1024;
  group.etcd.limits().request_bytes = 2048;
  group.FormWithTails();
  ReplicationOptions options = group[1].options;
  options.witness = group[1].witness.get();
  LogClient client(&group.etcd, options);
  const Result<LogState> old = client.Read();
  ASSERT_TRUE(old.ok());
  for (int i = 0; i < 5; ++i) {
    ASSERT_TRUE(group[0].Offer("key", std::string(600, 'x')));
    group.RunFor(20);
  }
  ASSERT_GT(options.witness->After(old->head->end(), old->head->epoch()).data.size(), 2048U);
  const auto revision = group.etcd.revision();
  const Status ended = EndTermFromTail(client, *old, old->head->end());
  EXPECT_TRUE(ended.ok()) << ended.ToString();
  EXPECT_EQ(group.etcd.revision(), revision);
}

TEST(TailsTest, ATailThatIsGoneWithItsDirectoryIsNotCountedOn) {
  LogGroup group;
  group.options.min_free_bytes = 1;
  group.FormWithTails();
  group[1].store->room_bytes = 0;
  group.RunFor(1500);
  group[1].tail.Wipe();
  group.RunFor(3000);
  EXPECT_EQ(group[0].process->View().why_no_tails, "master m1: its tail was removed, truncated or replaced");
}

// Restarts all masters with copies of their tails, which elect nobody, and accepts those.
Result<std::vector<std::string>> AcceptCopies(LogGroup& group) {
  for (GroupMaster& master : group.masters) {
    master.ReplaceStore(master.store->cluster(), master.store->synced);
    master.tail.id += 1000;
    group.Start(master);
  }
  EXPECT_EQ(group.AwaitLeader(), nullptr);
  LogClient client(&group.etcd, group.options);
  auto accepted = ListCopiedTails(client, *client.Read());
  EXPECT_EQ(group[0].Says("--accept-copied-tails"), accepted.ok());
  return accepted;
}

TEST(TailsTest, OnlyTheLongestCopyIsAccepted) {
  LogGroup group;
  group.FormWithTails();
  const std::string old = group[0].tail.written;
  ASSERT_TRUE(group[0].Offer("answered"));
  group[0].tail.written = group[2].tail.written = old;
  EXPECT_EQ(*AcceptCopies(group), std::vector<std::string>{"m1"});
  EXPECT_EQ(group.AwaitLeader(), &group[1]);
  EXPECT_TRUE(group.AwaitTails() && group[0].Has("answered"));
}

TEST(TailsTest, CopiesThatAreOldRottenOrMissingAreNotAccepted) {
  LogGroup group;
  group.FormWithTails();
  const std::string old = group[0].tail.written;
  ASSERT_TRUE(group[0].Offer("earlier"));
  group.RunFor(300);
  ASSERT_TRUE(group[0].Offer("answered"));
  group[0].tail.written = old;
  ++group[1].tail.written[group[1].tail.last_offset];
  group[2].tail.Wipe();
  EXPECT_EQ(AcceptCopies(group).code(), StatusCode::kFailedPrecondition);
}

TEST(TailsTest, TheLayoutFollowsTheFeatureLevel) {
  LogGroup group;
  group.FormWithTails();
  for (const uint32_t level : {kScaleFeatureLevel, kMaxFeatureLevel}) {
    ASSERT_TRUE(group[0].Put(std::string(kFeatureLevelKey), std::to_string(level)).ok());
    group.RunFor(5'000);
    ASSERT_TRUE(group.AwaitTails() && group[0].Offer("key"));
    const TailContents tail = DecodeTail(group[1].tail.synced, LogGroup::kTailBlocks);
    EXPECT_EQ(tail.layout, level == kScaleFeatureLevel ? TailLayout::kBlocks : TailLayout::kSectors);
    EXPECT_EQ(tail.records.size(), 1U);
  }
}

// A ring with some laps of random pieces. The last write is not synced.
struct RandomTail {
  static constexpr size_t kBlocks = 12;

  RandomTail(std::mt19937& random, TailLayout layout) {
    disk.written = EmptyTail(kBlocks, layout);
    uint64_t serial = kBlocks;
    for (size_t left = 2 + random() % 12; left > 0; --left) {
      disk.synced = disk.written;
      records.push_back({.serial = serial});
      records.back().piece.set_data(std::string(1 + random() % 12'000, static_cast<char>(random() % 3)));
      const std::string bytes = EncodeTailRecord(records.back(), layout);
      for (size_t at = 0; at < bytes.size(); at += TailDisk::kBlockBytes)
        (void)disk.Write(serial++ % kBlocks * TailDisk::kBlockBytes, bytes.substr(at, TailDisk::kBlockBytes));
    }
  }
  TailContents Decode() const { return DecodeTail(disk.written, kBlocks); }
  bool EndsWith(const TailRecord& record) const {
    const auto found = Decode().records;
    return !found.empty() && found.back().serial == record.serial &&
           found.back().piece.data() == record.piece.data();
  }
  // Changes a bit, or zeroes a sector, or puts another in its place.
  void Rot(std::mt19937& random) {
    constexpr size_t kSector = ModelTail::kSectorBytes;
    std::string& file = disk.written;
    const auto any_sector = [&] { return random() % file.size() / kSector * kSector; };
    const size_t at = any_sector();
    const size_t kind = random() % 4;
    if (kind == 0) file.replace(at, kSector, kSector, '\0');
    if (kind == 1) file.replace(at, kSector, file.substr(any_sector(), kSector));
    if (kind < 2) return;
    char& byte = file[at + random() % (kind == 2 ? 32 : kSector)];
    byte = static_cast<char>(byte ^ 1 << random() % 8);
  }

  ModelTail disk;
  std::vector<TailRecord> records;
};

TEST(TailsTest, AnySubsetOfAWritesSectorsIsATearAndNoDamage) {
  for (uint32_t seed = 0; seed < 2000; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    RandomTail tail(random, TailLayout::kSectors);
    const ModelTail before = tail.disk;
    tail.disk.Tear([&] { return random() % 20 < seed % 21; });
    const bool whole = tail.disk.written == before.written;
    ASSERT_FALSE(tail.Decode().damaged);
    ASSERT_EQ(tail.Decode().torn, !whole && tail.disk.written != before.synced);
    ASSERT_TRUE(tail.EndsWith(tail.records.rbegin()[whole ? 0 : 1]));
  }
}

TEST(TailsTest, RotIsNoticedAndNeverHidesTheLastConfirmedPiece) {
  for (uint32_t seed = 0; seed < 6000; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    RandomTail tail(random, seed % 3 == 0 ? TailLayout::kBlocks : TailLayout::kSectors);
    ASSERT_TRUE(!tail.Decode().damaged && tail.EndsWith(tail.records.back()));
    if (seed % 3 == 2) {  // also beside a tear
      tail.disk.Tear([&, sector = 0U]() mutable { return sector++ != seed % 8 && random() % 2 == 0; });
      tail.records.pop_back();
    }
    const std::string before = tail.disk.written;
    for (size_t left = 1 + random() % 2; left > 0; --left) tail.Rot(random);
    if (tail.disk.written == before || tail.Decode().damaged) continue;
    ASSERT_TRUE(tail.Decode().torn && tail.EndsWith(tail.records.back()));
  }
}

// Rot there lies where the next write would tear, but it leaves a gap.
TEST(TailsTest, AFullTailWhoseOldestPieceIsRottenEndsNoTerm) {
  LogGroup group;
  group.FormWithTails();
  for (size_t i = 0; i < LogGroup::kTailBlocks; ++i) ASSERT_TRUE(group[0].Offer(i == 0 ? "oldest" : "key"));
  std::ranges::for_each(group.masters, &GroupMaster::Kill);
  ++group[1].tail.written.at(group[1].tail.written.find("oldest"));
  group.Start(group[1]);
  EXPECT_EQ(group.AwaitLeader(), nullptr);
}

// Only the tail of `unlucky` is ever spoilt.
void StrikeAtRandom(LogGroup& group, const GroupMaster& unlucky, std::mt19937& random) {
  GroupMaster& victim = group[random() % group.masters.size()];
  switch (random() % 8) {
    case 0:
      return victim.Kill();
    case 1:
      std::ranges::for_each(group.masters, &GroupMaster::CutPower);
      return;
    case 2:
      victim.deaf = true;
      return;
    case 3:
      victim.clock.percent += 20;  // it also jumps
      [[fallthrough]];
    case 4:
      victim.link.fault = [&random](const KvTxn& txn) {
        return static_cast<KvFault>(txn.puts.empty() ? 0 : random() % 5);
      };
      return;
    case 5:
      if (victim.process != nullptr) (void)victim.process->Resign();
      return;
    case 6:
      victim.tail.error = {StatusCode::kNoSpace, "full"};
      return;
    default:
      victim.CutPower();
      if (&victim != &unlucky || victim.tail.written.empty()) return;
      if (random() % 2 == 0) return victim.tail.Wipe();
      ++victim.tail.written[random() % victim.tail.written.size()];
  }
}

void Heal(LogGroup& group, GroupMaster& master) {
  master.deaf = false;
  master.tail.error = Status::Ok();
  master.link.fault = nullptr;
  master.link.DeliverLate();
  if (master.process == nullptr) group.Start(master);
}

TEST(TailsTest, NoAnsweredChangeIsLostUnderRandomFaultsAndWrongClocks) {
  const char* seeds = std::getenv("CAIRN_MODEL_SEEDS");
  uint64_t through_tails = 0;
  for (uint32_t seed = 0; seed < std::stoul(seeds == nullptr ? "30" : seeds); ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    LogGroup group;
    group.options.part_bytes = 256 << seed % 4;
    if (seed % 5 < 2) group.options.idle_ns = 40 * kNanosPerMilli;
    group.FormWithTails(3 + seed % 2);
    std::vector<std::string> answered;
    for (int step = 0; step < 1000; ++step) {
      for (const GroupMaster& master : group.masters) {
        const std::string key = master.options.name + "/" + std::to_string(step);
        if (!master.InWindow() || !master.Offer(key, std::string(random() % 20 == 0 ? 600 : 5, 'x')))
          continue;
        answered.push_back(key);
        through_tails += ReadLogPosition(*master.store->Latest())->ahead_bytes() != 0;
      }
      while (random() % 60 == 0) StrikeAtRandom(group, group[seed % 3], random);
      if (random() % 6 == 0) Heal(group, group[random() % group.masters.size()]);
      group.clock.Advance(40 * kNanosPerMilli);
      group.Step(group[random() % group.masters.size()]);
    }
    for (GroupMaster& master : group.masters) Heal(group, master);
    group.RunFor(4'000);
    ASSERT_TRUE(group.AwaitTails()) << group[0].process->View().reason;
    ASSERT_TRUE(group.StoresAreEqual());
    for (const std::string& key : answered) ASSERT_TRUE(group[0].Has(key)) << key;
  }
  EXPECT_GT(through_tails, 1000U);
}

}  // namespace
}  // namespace cairn::master
