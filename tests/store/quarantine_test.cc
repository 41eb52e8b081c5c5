// Quarantine is reversible until it expires.
#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

class QuarantineTest : public StoreFixture {
 protected:
  static constexpr uint64_t kHour = 3600;

  void SetUp() override {
    OpenStore();
    ASSERT_TRUE(Write(chunk_, 0, content_).ok());
    ASSERT_TRUE(store_->Seal(chunk_, {epoch_, 1}, nullptr).ok());
    ASSERT_TRUE(Erase(chunk_, true).ok());
  }
  bool KeptAfter(uint64_t seconds) {
    env_.wall_seconds += seconds;
    EXPECT_TRUE(store_->Reclaim().ok());
    return store_->Usage().quarantined_chunks == 1;
  }
  void RebuildIndex() {
    store_.reset();
    std::filesystem::remove_all(directory_ + "/index");
    OpenStore();
  }
  void StartSync() {
    const Bytes block = Pattern(4096, 2);
    ASSERT_TRUE(store_->SyncStart(chunk_, Epoch{50}, {Epoch{5}, 1}, 8192).ok());
    ASSERT_TRUE(store_->SyncWrite(chunk_, 0, block, ChecksumRange(chunk_, 0, block)).ok());
  }

  const ChunkId chunk_{42};
  const Bytes content_ = Pattern(9000, 1);
};

TEST_F(QuarantineTest, SurvivesCommandsCompactionAndARebuild) {
  replication::ReplicaInfo info;
  ASSERT_TRUE(store_->Fence(chunk_, Epoch{20}, &info).ok());
  EXPECT_EQ(info.accepted, Stamp{});
  EXPECT_EQ(info.promised, Epoch{20});
  EXPECT_EQ(store_->Begin(chunk_, Epoch{19}, {}, &info).code(), StatusCode::kFenced);
  ASSERT_TRUE(store_->PrepareDelete(chunk_, Epoch{30}, &info).ok());
  EXPECT_EQ(info.tombstone, Epoch{30});
  ASSERT_TRUE(store_->AbortDelete(chunk_, Epoch{40}, &info).ok());
  StartSync();
  store_->SyncAbandon(chunk_);
  ASSERT_TRUE(Erase(chunk_).ok());
  const auto first = Segments(directory_).front();
  for (uint64_t i = 0; i < 5; ++i) ASSERT_TRUE(Write(ChunkId{7}, 0, Pattern(400'000, i)).ok());
  ASSERT_TRUE(KeptAfter(0));
  ASSERT_FALSE(std::filesystem::exists(first));
  RebuildIndex();
  EXPECT_FALSE(Known(chunk_));

  ASSERT_TRUE(store_->Unquarantine(chunk_).ok());
  RebuildIndex();
  EXPECT_FALSE(KeptAfter(48 * kHour));
  EXPECT_EQ(*ReadAll(chunk_), content_);
  EXPECT_EQ(Info(chunk_).accepted, (Stamp{epoch_, 1}));
  EXPECT_EQ(Info(chunk_).sealed, epoch_);
  EXPECT_EQ(Info(chunk_).promised, Epoch{50});
}

TEST_F(QuarantineTest, AFinishedSyncReplacesAllOfIt) {
  StartSync();
  ASSERT_TRUE(store_->SyncFinish(chunk_, {Epoch{5}, 1}, nullptr).ok());
  RebuildIndex();
  Bytes expected = Pattern(4096, 2);
  expected.resize(8192);
  EXPECT_EQ(*ReadAll(chunk_), expected);
  EXPECT_FALSE(KeptAfter(0));
}

TEST_F(QuarantineTest, AClockJumpDoesNotShortenIt) {
  EXPECT_TRUE(KeptAfter(2 * kHour));
  env_.wall_jump = 1000 * kHour;
  EXPECT_TRUE(KeptAfter(1));
  EXPECT_TRUE(KeptAfter(21 * kHour));
  EXPECT_FALSE(KeptAfter(kHour));
  EXPECT_EQ(store_->Unquarantine(chunk_).code(), StatusCode::kUnknownChunk);
}

TEST_F(QuarantineTest, AWrongClockAtStartLeavesAnHour) {
  env_.wall_jump = 1000 * kHour;
  Reopen();
  EXPECT_TRUE(KeptAfter(kHour - 1));
  EXPECT_FALSE(KeptAfter(1));
}

TEST_F(QuarantineTest, APeriodOfZeroEndsIt) {
  base_options_.quarantine_seconds = 0;
  Reopen();
  EXPECT_FALSE(KeptAfter(0));
}

}  // namespace
}  // namespace cairn::chunkserver
