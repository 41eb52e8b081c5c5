#include <gtest/gtest.h>

#include <fstream>
#include <random>

#include "common/daemon.h"
#include "master/store/feature_level.h"
#include "master/store/rocksdb_store.h"
#include "tests/state/temp_dir.h"

namespace cairn::master {
namespace {

class StoreIntegrityTest : public testing::Test {
 protected:
  void SetUp() override {
    store_ = *OpenRocksdbStore({.directory = dir_.Sub("m")});
    for (int i = 0; i < 100; ++i) Put(i);
    ASSERT_TRUE(store_->SyncLog().ok());
  }
  void Put(int number) {
    MetaTxn txn(store_->Latest());
    txn.Put(Family::kInodes, std::to_string(number), Uuid::Random().ToString());
    ASSERT_TRUE(store_->Commit(&txn).ok());
  }
  std::string Largest(const std::string& directory, const std::string& extension) const {
    std::filesystem::path largest;
    for (const auto& entry : std::filesystem::directory_iterator(dir_.Sub(directory))) {
      if (entry.path().extension() == extension &&
          (largest.empty() || entry.file_size() > file_size(largest)))
        largest = entry;
    }
    return largest;
  }
  static void Flip(const std::string& path, size_t at) {
    std::string bytes = *ReadSmallFile(path);
    bytes[at % bytes.size()] ^= 1;
    std::ofstream(path) << bytes;
  }
  StatusCode Opens() const { return OpenRocksdbStore({.directory = dir_.Sub("m")}).code(); }

  TempDir dir_;
  std::unique_ptr<MetaStore> store_;
};

TEST_F(StoreIntegrityTest, AFlippedBitAnywhereInTheSyncedLogIsRefusedAndTheLogIsKept) {
  store_.reset();
  const std::string log = Largest("m", ".log");
  std::mt19937 random(33);
  for (int i = 0; i < 40; ++i) {
    const size_t at = i == 0 ? std::filesystem::file_size(log) - 1 : random();
    Flip(log, at);
    ASSERT_EQ(Opens(), StatusCode::kCorrupt) << at;
    Flip(log, at);
  }
  const auto mended = OpenRocksdbStore({.directory = dir_.Sub("m")});
  ASSERT_TRUE(mended.ok()) << mended.status().ToString();
  EXPECT_TRUE((*mended)->Latest()->Get(Family::kInodes, "99"));
}

TEST_F(StoreIntegrityTest, ALogThatWasCutOrDeletedIsRefused) {
  store_.reset();
  std::filesystem::resize_file(Largest("m", ".log"), 1000);
  EXPECT_EQ(Opens(), StatusCode::kCorrupt);
  std::filesystem::remove(Largest("m", ".log"));
  EXPECT_EQ(Opens(), StatusCode::kCorrupt);
}

TEST_F(StoreIntegrityTest, ATornEndBeyondTheSyncedMarkIsNoDamage) {
  Put(100);
  store_.reset();
  const std::string log = Largest("m", ".log");
  std::filesystem::resize_file(log, std::filesystem::file_size(log) - 1);
  for (int start = 0; start < 3; ++start) EXPECT_EQ(Opens(), StatusCode::kOk);
}

TEST_F(StoreIntegrityTest, DamageToTheStoreSparesItsBackupAndFailsTheNextOne) {
  ASSERT_TRUE(store_->Checkpoint(dir_.Sub("first")).ok());
  Flip(Largest("m", ".sst"), 100);
  EXPECT_TRUE(VerifyRocksdbStore(dir_.Sub("first")).ok());
  EXPECT_EQ(store_->Checkpoint(dir_.Sub("second")).code(), StatusCode::kCorrupt);
  EXPECT_FALSE(std::filesystem::exists(dir_.Sub("second")));
}

TEST_F(StoreIntegrityTest, ANewStoreHasTheHighestLevelAnOldOneKeepsItsOwnAndALaterOneIsRefused) {
  const auto close_at = [this](uint32_t level) {
    {
      MetaTxn txn(store_->Latest());
      SetFeatureLevel(&txn, level);
      ASSERT_TRUE(store_->Commit(&txn).ok());
    }
    store_.reset();
  };
  EXPECT_EQ(FeatureLevel(*store_->Latest()), kMaxFeatureLevel);
  close_at(kFirstFeatureLevel);
  store_ = *OpenRocksdbStore({.directory = dir_.Sub("m")});
  EXPECT_EQ(FeatureLevel(*store_->Latest()), kFirstFeatureLevel);
  close_at(kMaxFeatureLevel + 1);
  EXPECT_EQ(Opens(), StatusCode::kVersionMismatch);
}

}  // namespace
}  // namespace cairn::master
