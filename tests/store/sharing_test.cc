// Forks that share blocks, through compaction, power cuts and rebuilds of the index.

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <map>
#include <random>
#include <set>
#include <thread>

#include "common/checksum.h"
#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

class SharingTest : public StoreFixture {
 protected:
  static constexpr ChunkId kFirst{1};
  static constexpr ChunkId kFork{2};
  static constexpr size_t kBytes = 1 << 20;

  // A new store, with kFirst in a closed segment.
  void Begin(StoreRule broken = StoreRule::kNone) {
    store_.reset();
    std::filesystem::remove_all(directory_);
    base_options_.segment_bytes = 4 * kBytes;
    base_options_.rules = {broken};
    OpenStore();
    ASSERT_TRUE(Write(kFirst, 0, original_).ok());
    Fill(100);
  }

  void Fill(uint64_t first) {
    for (uint64_t id = first; id < first + 8; ++id)
      ASSERT_TRUE(Write(ChunkId(id), 0, Pattern(kBytes / 2, id)).ok());
  }
  void Empty(uint64_t first) {
    for (uint64_t id = first; id < first + 8; ++id) ASSERT_TRUE(Erase(ChunkId(id)).ok());
  }

  Status StartBorrowing(ChunkId lender, ChunkId chunk, uint64_t length) {
    CAIRN_RETURN_IF_ERROR(store_->SyncStart(chunk, epoch_, {epoch_, 1}, length));
    return store_->SyncPrepare(chunk, {{kFirst, InodeId(7), 3, 1}, lender, Info(lender).accepted, true});
  }
  Status Finish(ChunkId chunk) {
    const Stamp base{epoch_, 1};
    epoch_ = Epoch(epoch_.value() + 1);
    return store_->SyncFinish(chunk, base, nullptr);
  }
  Status Fork(ChunkId lender, ChunkId chunk) {
    CAIRN_RETURN_IF_ERROR(StartBorrowing(lender, chunk, Info(lender).length));
    return Finish(chunk);
  }
  // As a repair beside a relative.
  Status Copy(ChunkId lender, ChunkId chunk, const Bytes& bytes) {
    CAIRN_RETURN_IF_ERROR(StartBorrowing(lender, chunk, bytes.size()));
    Bytes padded = bytes;
    padded.resize(BlocksTouched(0, bytes.size()) * kBlockBytes);
    CAIRN_RETURN_IF_ERROR(store_->SyncWrite(chunk, 0, bytes, ChecksumRange(chunk, 0, padded)));
    return Finish(chunk);
  }

  void ReclaimAll() {
    for (int round = 0; round < 4; ++round) ASSERT_TRUE(store_->Reclaim().ok());
  }
  void RebuildIndex() {
    store_.reset();
    std::filesystem::remove_all(directory_ + "/index");
    OpenStore();
  }
  bool Holds(ChunkId chunk, const Bytes& bytes) {
    const auto read = ReadAll(chunk);
    return read.ok() && *read == bytes;
  }

  const Bytes original_ = Pattern(kBytes, 1);
};

TEST_F(SharingTest, ConvertedChecksumsEqualComputedOnes) {
  std::mt19937_64 random(1);
  for (int i = 0; i < 500; ++i) {
    const ChunkId from(random());
    const ChunkId to(random());
    const uint64_t block = random() % 300'000;
    const Bytes bytes = Pattern(i % 2 == 0 ? kBlockBytes : random() % kBlockBytes, i);
    uint32_t checksum = BlockChecksum(from, block, bytes);
    ConvertChecksums(from, to, block, std::span(&checksum, 1));
    ASSERT_EQ(checksum, BlockChecksum(to, block, bytes));
  }
}

TEST_F(SharingTest, ForksTakeWhatChangedAlsoAfterCompaction) {
  Begin();
  EXPECT_EQ(store_->identity().format_version, 2U);
  for (uint64_t id = 2; id <= 21; ++id) {
    ASSERT_TRUE(Fork(ChunkId(id - 1), ChunkId(id)).ok());
    ASSERT_TRUE(Write(ChunkId(id), id * 8 * kBlockBytes, Pattern(kBlockBytes, id)).ok());
  }
  const std::filesystem::path first_segment = Segments(directory_).front();
  Empty(100);
  ReclaimAll();
  env_.wall_seconds += 10'000;
  for (int step = 0; step < 200; ++step) ASSERT_TRUE(store_->Defragment().ok());
  RebuildIndex();
  EXPECT_FALSE(std::filesystem::exists(first_segment));
  EXPECT_EQ(store_->Usage().used_bytes, kBytes + size_t{20} * kBlockBytes);
  EXPECT_EQ(store_->identity().format_version, 3U);
  EXPECT_EQ(Info(kFork).lineage, (replication::Lineage{kFirst, InodeId(7), 3, 1}));
  EXPECT_TRUE(Holds(kFirst, original_));
}

TEST_F(SharingTest, ACopyStoresOnlyTheBlocksThatDifferAndKeepsHoles) {
  Begin();
  Empty(100);
  Bytes changed = original_;
  changed[50'000] ^= std::byte{1};
  std::fill_n(changed.begin(), kBlockBytes, std::byte{0});
  ASSERT_TRUE(Copy(kFirst, kFork, changed).ok());
  EXPECT_TRUE(Holds(kFork, changed));
  EXPECT_EQ(store_->Usage().used_bytes, kBytes + kBlockBytes);
  EXPECT_EQ(*store_->AllocatedBytes(kFork), kBytes - kBlockBytes);
}

TEST_F(SharingTest, ALenderThatChangedOrIsDamagedIsRefused) {
  Begin();
  ASSERT_TRUE(StartBorrowing(kFirst, kFork, kBytes).ok());
  ASSERT_TRUE(Write(kFirst, 0, Pattern(10, 2)).ok());
  EXPECT_EQ(Finish(kFork).code(), StatusCode::kStaleReplica);
  ASSERT_TRUE(store_->MarkCorrupt(kFirst, 0).ok());
  EXPECT_EQ(Fork(kFirst, kFork).code(), StatusCode::kStaleReplica);
}

TEST_F(SharingTest, ABadBlockStaysBadForAllWhoShareIt) {
  Begin();
  ASSERT_TRUE(Fork(kFirst, kFork).ok());
  const std::filesystem::path segment = Segments(directory_).front();
  FlipByte(segment, Find(segment, original_) + 9000);
  Empty(100);
  ReclaimAll();
  for (const ChunkId chunk : {kFirst, kFork}) {
    EXPECT_TRUE(Info(chunk).corrupt);
    EXPECT_EQ(ReadAll(chunk).code(), StatusCode::kCorrupt);
  }
}

TEST_F(SharingTest, CanaryHolesSpareTheBlocksOfAnErasedLender) {
  for (const StoreRule broken : {StoreRule::kNone, StoreRule::kSharedBlocksAreKept}) {
    Begin(broken);
    ASSERT_TRUE(Fork(kFirst, kFork).ok());
    for (const uint64_t id : {1, 100, 101}) ASSERT_TRUE(Erase(ChunkId(id)).ok());
    ReclaimAll();
    EXPECT_EQ(Holds(kFork, original_), broken == StoreRule::kNone);
  }
}

TEST_F(SharingTest, CanaryARebuiltIndexKnowsWhoShares) {
  for (const StoreRule broken : {StoreRule::kNone, StoreRule::kMapsNameTheFamily}) {
    Begin(broken);
    ASSERT_TRUE(Fork(kFirst, kFork).ok());
    Empty(100);
    ReclaimAll();
    RebuildIndex();
    EXPECT_EQ(store_->Usage().used_bytes == kBytes, broken == StoreRule::kNone);
  }
}

TEST_F(SharingTest, CanaryALostSegmentDamagesThoseWhoBorrowed) {
  for (const StoreRule broken : {StoreRule::kNone, StoreRule::kForksInheritSegments}) {
    Begin(broken);
    ASSERT_TRUE(Fork(kFirst, kFork).ok());
    std::filesystem::remove(Segments(directory_).front());
    EXPECT_EQ(store_->FindLostReplicas()->contains(kFork), broken == StoreRule::kNone);
  }
}

class SharingModelTest : public SharingTest, public ::testing::WithParamInterface<uint64_t> {
 protected:
  ChunkId AnyChunk() {
    return std::next(model_.begin(), static_cast<ptrdiff_t>(random_() % model_.size()))->first;
  }

  void Change() {
    const ChunkId chunk = AnyChunk();
    Bytes& bytes = model_[chunk];
    const size_t offset = 1 + random_() % kBytes;
    const uint64_t kind = random_() % 12;
    if (kind < 3 && model_.size() < 8) {
      const ChunkId next(++last_id_);
      model_[next] = kind == 0 ? model_[AnyChunk()] : bytes;
      ASSERT_TRUE((kind == 0 ? Copy(chunk, next, model_[next]) : Fork(chunk, next)).ok());
    } else if (kind < 5 && model_.size() > 1) {
      ASSERT_TRUE(Erase(chunk).ok());
      model_.erase(chunk);
    } else if (kind == 5) {
      ASSERT_TRUE(Truncate(chunk, offset).ok());
      bytes.resize(offset);
    } else if (kind == 6) {
      ASSERT_TRUE(Erase(chunk, /*quarantine=*/true).ok() && store_->Reclaim().ok() &&
                  store_->Unquarantine(chunk).ok());
    } else {
      const Bytes data = Pattern(1 + random_() % (kind < 9 ? 5000 : 400'000), random_());
      ASSERT_TRUE(Write(chunk, offset, data).ok());
      bytes.resize(std::max(bytes.size(), offset + data.size()));
      std::ranges::copy(data, bytes.begin() + static_cast<ptrdiff_t>(offset));
    }
  }

  // With a fork that nobody has flushed.
  void CutPower() {
    ASSERT_TRUE(store_->Flush().ok());
    const ChunkId lender = AnyChunk();
    const ChunkId unsure(++last_id_);
    ASSERT_TRUE(StartBorrowing(lender, unsure, model_[lender].size()).ok() &&
                store_->SyncInstall(unsure, {epoch_, 1}).ok());
    const std::string copy = CopyDirectory();
    LosePages(Segments(copy).back(), env_.SyncedContent(Segments(directory_).back()),
              [&](uint64_t) { return random_() % 2 == 0; });
    ++env_.boot.low;
    ContinueWith(copy);
    OpenStore();
    epoch_ = Epoch(epoch_.value() + 1);
    ASSERT_TRUE(store_->SetEpochFloor(epoch_).ok());
    if (Known(unsure) && Info(unsure).length != 0) model_[unsure] = model_[lender];
  }

  std::mt19937_64 random_{GetParam()};
  std::map<ChunkId, Bytes> model_ = {{kFirst, original_}};
  uint64_t last_id_ = 1000;
};

TEST_P(SharingModelTest, ForksKeepTheirBytesAndGiveAllSpaceBack) {
  Begin();
  Empty(100);
  for (int round = 0; round < 8; ++round) {
    {
      const std::jthread reclaimer([this](const std::stop_token& stop) {
        for (; !stop.stop_requested(); std::this_thread::sleep_for(std::chrono::milliseconds(1)))
          EXPECT_TRUE(store_->Reclaim().ok());
      });
      for (int step = 0; step < 60 && !HasFailure(); ++step) Change();
    }
    const uint64_t used_bytes = store_->Usage().used_bytes;
    round % 2 == 0 ? RebuildIndex() : CutPower();
    ASSERT_EQ(store_->Usage().used_bytes, used_bytes);
    for (const auto& [chunk, bytes] : model_) ASSERT_TRUE(Holds(chunk, bytes)) << "round " << round;
  }
  for (const auto& [chunk, bytes] : model_) ASSERT_TRUE(Erase(chunk).ok());
  ReclaimAll();
  EXPECT_EQ(store_->Usage().used_bytes, 0U);
  EXPECT_LE(Segments(directory_).size(), 2U);
}
INSTANTIATE_TEST_SUITE_P(Seeds, SharingModelTest, ::testing::Range<uint64_t>(1, 5));

}  // namespace

}  // namespace cairn::chunkserver
