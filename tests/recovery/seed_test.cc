#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "master/log/local_log.h"
#include "master/replication/log_client.h"
#include "master/replication/log_position.h"
#include "master/seed/digesting_store.h"
#include "master/seed/migration.h"
#include "master/seed/seed_receiver.h"
#include "master/seed/seed_sender.h"
#include "master/state/chunk_queries.h"
#include "master/state/state_machine.h"
#include "master/store/feature_level.h"
#include "master/store/memory_store.h"
#include "master/store/rocksdb_store.h"
#include "master/store/shared_keys.h"
#include "tests/replicated_log/model_kv.h"
#include "tests/state/temp_dir.h"

namespace cairn::master {
namespace {

class SeedTest : public testing::Test {
 protected:
  using Pieces = std::vector<std::string>;
  static constexpr Uuid kCluster{7, 7};
  static constexpr uint64_t kLog = 5;

  void SetUp() override {
    Fill(*source_, At(100));
    for (int i = 0; i < 200; ++i) {
      Put(*source_, static_cast<Family>(random_() % kFamilyCount), std::to_string(random_()),
          std::string(random_() % 40, static_cast<char>(random_())));
    }
  }

  static bool Never() { return false; }
  static proto::LogPosition At(uint64_t sequence, uint64_t log_id = kLog) {
    proto::LogPosition position;
    position.set_log_id(log_id);
    position.set_sequence(sequence);
    return position;
  }
  static void Fill(MetaStore& store, const proto::LogPosition& position) {
    MetaTxn txn(store.Latest());
    Initialize({}, &txn);
    SetFeatureLevel(&txn, kMaxFeatureLevel);
    txn.Put(Family::kMeta, "store/cluster", store.cluster().ToString());
    if (position.log_id() != 0) SetLogPosition(&txn, position);
    ASSERT_TRUE(store.Commit(&txn).ok());
  }
  static void Put(MetaStore& store, Family family, std::string_view key, std::string_view value) {
    MetaTxn txn(store.Latest());
    txn.Put(family, key, value);
    ASSERT_TRUE(store.Commit(&txn).ok());
  }
  static std::string Digest(const MetaStore& store) { return DigestOf(*store.Latest(), Never)->digest; }
  static Pieces Drain(SeedSender&& sender) {
    Pieces pieces;
    while (!sender.done()) pieces.push_back(*sender.Next());
    return pieces;
  }
  Pieces Stream() const { return Drain(SeedSender(*source_, 1000)); }
  std::unique_ptr<MetaStore> Open(const std::string& name = "meta") const {
    return *OpenRocksdbStore({.directory = dir_.Sub(name), .cluster = kCluster});
  }
  Status Receive(const Pieces& pieces, const MetaStore* own = nullptr) const {
    SeedReceiver receiver(dir_.Sub("meta"), kCluster, kLog);
    for (const std::string& piece : pieces) CAIRN_RETURN_IF_ERROR(receiver.Add(piece));
    CAIRN_RETURN_IF_ERROR(receiver.Finish(own));
    return receiver.Install();
  }
  std::set<std::string> Names(const std::string& below = ".") const {
    std::set<std::string> names;
    for (const auto& entry : std::filesystem::directory_iterator(dir_.Sub(below)))
      names.insert(entry.path().filename());
    return names;
  }

  TempDir dir_;
  std::mt19937_64 random_{1};
  std::unique_ptr<MetaStore> source_ = NewMemoryStore(kCluster);
};

TEST_F(SeedTest, ReplacesAStoreByTheSourceAsItWasAtTheStart) {
  Put(*Open(), Family::kInodes, "deleted since", "");
  Put(*source_, Family::kMeta, kFoundingKey, "");
  const std::string expected = Digest(*source_);
  SeedSender sender(*source_, 500);
  Put(*source_, Family::kTrash, "later", "");
  const Pieces pieces = Drain(std::move(sender));
  for (const std::string& piece : pieces) EXPECT_LT(piece.size(), 700u);
  ASSERT_EQ(Receive(pieces).message(), "");
  EXPECT_THAT(Names(), testing::ElementsAre("meta"));
  const auto copy = Open();
  EXPECT_EQ(Digest(*copy), expected);
  EXPECT_EQ(copy->Latest()->Get(Family::kMeta, kFoundingKey), std::nullopt);
}

TEST_F(SeedTest, ADamagedStreamLeavesTheOldStore) {
  Fill(*Open(), At(1));
  const std::string before = Digest(*Open());
  std::vector<Pieces> streams(6, Stream());
  streams[0][1][35] ^= 1;
  streams[1].erase(streams[1].begin());
  streams[2].pop_back();
  streams[3].push_back(streams[3].back());
  std::swap(streams[4][0], streams[4][1]);
  streams[5][0] = "abc";
  for (const Pieces& pieces : streams) {
    EXPECT_FALSE(Receive(pieces).ok());
    EXPECT_THAT(Names(), testing::ElementsAre("meta"));
  }
  EXPECT_EQ(Digest(*Open()), before);
}

TEST_F(SeedTest, AMutatedPageIsRefusedOrEncodesToItself) {
  const std::vector<std::byte> valid =
      EncodeSeedPage({kCluster, true, {{Family::kTrash, "key", "value"}, {Family::kMeta, "", ""}}});
  int accepted = 0;
  for (int round = 0; round < 5000; ++round) {
    std::vector<std::byte> bytes = valid;
    bytes[random_() % bytes.size()] = static_cast<std::byte>(random_());
    if (round % 4 == 0) bytes.resize(random_() % (valid.size() + 4));
    const auto page = DecodeSeedPage(bytes);
    if (!page.ok()) continue;
    ++accepted;
    ASSERT_TRUE(EncodeSeedPage(*page) == bytes) << round;
    for (const auto& record : page->records) ASSERT_LT(static_cast<size_t>(record.family), kFamilyCount);
  }
  EXPECT_GT(accepted, 1000);
}

TEST_F(SeedTest, NeverReplacesAStoreThatMayHaveMore) {
  const auto outcome = [&](Uuid cluster, const proto::LogPosition& position) {
    const auto own = NewMemoryStore(cluster);
    Fill(*own, position);
    return Receive(Stream(), own.get()).code();
  };
  EXPECT_EQ(outcome(kCluster, At(101)), StatusCode::kFailedPrecondition);
  EXPECT_EQ(outcome(kCluster, {}), StatusCode::kFailedPrecondition);
  EXPECT_EQ(outcome(Uuid{8, 8}, At(1)), StatusCode::kWrongCluster);
  EXPECT_EQ(outcome(kCluster, At(100)), StatusCode::kOk);
}

TEST_F(SeedTest, RefusesASourceOfAnotherLogLevelOrCluster) {
  Put(*source_, Family::kMeta, kLogPositionKey, At(100, kLog + 1).SerializeAsString());
  EXPECT_EQ(Receive(Stream()).code(), StatusCode::kUnavailable);
  Put(*source_, Family::kMeta, kFeatureLevelKey, "999");
  EXPECT_EQ(Receive(Stream()).code(), StatusCode::kVersionMismatch);
  source_ = NewMemoryStore(Uuid{8, 8});
  EXPECT_EQ(Receive(Stream()).code(), StatusCode::kWrongCluster);
  EXPECT_TRUE(Names().empty());
}

TEST_F(SeedTest, ACrashAtAnyStepOfTheSwapLeavesOneWholeStore) {
  const std::vector<std::pair<std::string, std::string>> steps = {{"meta", "meta.seeding"},
                                                                  {"meta.replaced", "meta.seeding"},
                                                                  {"meta.replaced", "meta"},
                                                                  {"meta.seeding", "meta"}};
  for (const auto& [old_name, new_name] : steps) {
    std::filesystem::remove_all(dir_.Sub("meta"));
    std::filesystem::create_directories(dir_.Sub(old_name + "/old"));
    std::filesystem::create_directories(dir_.Sub(new_name + "/new"));
    ASSERT_TRUE(CleanUpSeeding(dir_.Sub("meta")).ok());
    ASSERT_THAT(Names(), testing::ElementsAre("meta"));
    EXPECT_EQ(*Names("meta").begin(), new_name == "meta" ? "new" : "old");
  }
}

TEST_F(SeedTest, ASecondMasterDoesNotRemoveACopyInProgress) {
  SeedReceiver receiver(dir_.Sub("meta"), kCluster, kLog);
  ASSERT_TRUE(receiver.Add(Stream().front()).ok());
  EXPECT_EQ(CleanUpSeeding(dir_.Sub("meta")).code(), StatusCode::kBusy);
}

TEST_F(SeedTest, TheDigestCoversFamiliesKeysValuesAndTheirBoundaries) {
  const std::vector<SeedPage::Record> records = {{Family::kMeta, "a", "bc"},
                                                 {Family::kMeta, "ab", "c"},
                                                 {Family::kMeta, "a", "bd"},
                                                 {Family::kMeta, "b", "bc"},
                                                 {Family::kTrash, "a", "bc"}};
  std::set<std::string> digests;
  for (const auto& record : records) {
    const auto store = NewMemoryStore(kCluster);
    Put(*store, record.family, record.key, record.value);
    digests.insert(Digest(*store));
  }
  EXPECT_EQ(digests.size(), records.size());
}

TEST_F(SeedTest, TheDigestAtAMarkIgnoresLaterBatchesAndSnapshotsAreBounded) {
  DigestingStore store(std::move(source_), SystemClock::Get());
  for (int mark = 0; mark < 10; ++mark) Put(store, Family::kMeta, kDigestMarkKey, std::to_string(mark));
  const std::string expected = Digest(store);
  Put(store, Family::kInodes, "later", "");
  const auto digest = store.DigestAt("9", 0, Never);
  ASSERT_TRUE(digest.ok());
  EXPECT_EQ(digest->digest, expected);
  EXPECT_EQ(digest->sequence, 100u);
  EXPECT_EQ(store.DigestAt("0", 0, Never).code(), StatusCode::kTimeout);
}

TEST_F(SeedTest, MigrationRemembersAPowerCutAndNeedsItsFeatureLevel) {
  const auto store = NewMemoryStore(kCluster);
  Fill(*store, {});
  const auto verdict = [&](std::string_view before) {
    Put(*store, Family::kMeta, kTailBootKey, before);
    EXPECT_TRUE(PrepareMigration(store.get(), "this boot").ok());
    return store->Latest()->Get(Family::kMeta, kTailBootKey).value_or("");
  };
  EXPECT_EQ(verdict("this boot"), kStoppedWhole);
  EXPECT_EQ(verdict(kStoppedWhole), kStoppedWhole);
  EXPECT_EQ(verdict("another boot"), kRestored);
  EXPECT_EQ(verdict(kRestored), kRestored);
  Put(*store, Family::kMeta, kTailMountKey, "another mount");
  EXPECT_EQ(verdict("this boot"), kRestored);
  Put(*store, Family::kMeta, kFeatureLevelKey, "2");
  EXPECT_EQ(PrepareMigration(store.get(), "this boot").code(), StatusCode::kVersionMismatch);
}

TEST_F(SeedTest, OnlyTheStoreThatClosedTheLogCanRepeatAnInterruptedLeave) {
  for (const char* name : {"meta", "equal"}) Fill(*Open(name), At(0));
  ModelKv etcd;
  proto::LogIdentity identity;
  identity.set_cluster(kCluster.ToString());
  ASSERT_TRUE(LogClient(&etcd, {}).Found({}, identity, At(0)).ok());
  FaultyKv lossy;
  lossy.target = &etcd;
  lossy.wait = [](int64_t) {};
  lossy.fault = [](const KvTxn& txn) { return txn.puts.empty() ? KvFault::kNone : KvFault::kLostReply; };
  EXPECT_EQ(LeaveLog(dir_.Sub("meta"), &lossy, "/cairn").code(), StatusCode::kTimeout);
  EXPECT_FALSE(CheckMayServeAlone(*Open()).ok());
  EXPECT_EQ(LeaveLog(dir_.Sub("equal"), &etcd, "/cairn").code(), StatusCode::kFailedPrecondition);
  EXPECT_TRUE(LeaveLog(dir_.Sub("meta"), &etcd, "/cairn").ok());
  EXPECT_TRUE(CheckMayServeAlone(*Open()).ok());
}

TEST_F(SeedTest, RecoveryMovesEveryIdFarBeyondWhatALaggingStoreKnows) {
  Fill(*Open(), At(3));
  ModelKv etcd;
  ASSERT_EQ(RecoverLog(dir_.Sub("meta"), &etcd, "/cairn").status().message(), "");
  const proto::IdLimits ids = ReservedIds(*Open()->Latest());
  for (const uint64_t id : {ids.inodes_below(), ids.chunks_below(), ids.epochs_below(), ids.sessions_below()})
    EXPECT_GT(id, uint64_t{1} << 40);
  etcd = ModelKv();  // as if the command had been interrupted before it wrote to etcd
  ASSERT_TRUE(RecoverLog(dir_.Sub("meta"), &etcd, "/cairn").ok());
  EXPECT_EQ(LogClient(&etcd, {}).Read()->identity->previous().sequence(), 3u);
}

}  // namespace
}  // namespace cairn::master
