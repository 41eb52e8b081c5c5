// Segment files that are removed or truncated, at rest and under a running store.
#include <random>
#include <tuple>

#include "chunkserver/store/segment_list.h"
#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

class LostSegmentTest : public StoreFixture {
 protected:
  static constexpr uint64_t kChunks = 14;  // five to a segment
  static constexpr size_t kBytes = 49'152;

  void SetUp() override {
    base_options_.segment_bytes = uint64_t{256} << 10;
    OpenStore();
    for (uint64_t id = 1; id <= kChunks; ++id) {
      ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(kBytes, id)).ok());
      ASSERT_TRUE(ReadAll(ChunkId{id}).ok());  // leaves the segment open
    }
    ASSERT_TRUE(store_->FindLostReplicas()->empty());
  }
  void RebuildIndex() {
    store_.reset();
    std::filesystem::remove_all(directory_ + "/index");
    OpenStore();
  }
  void ExpectOnlyDamaged(const std::set<ChunkId>& lost) {
    for (uint64_t id = 1; id <= kChunks; ++id) {
      const auto data = ReadAll(ChunkId{id});
      EXPECT_EQ(Info(ChunkId{id}).corrupt, lost.contains(ChunkId{id})) << id;
      EXPECT_EQ(data.ok(), !lost.contains(ChunkId{id})) << id;
      EXPECT_TRUE(!data.ok() || *data == Pattern(kBytes, id)) << id;
    }
  }
};

class LostSegmentCases : public LostSegmentTest,
                         public testing::WithParamInterface<std::tuple<size_t, bool, bool>> {};

TEST_P(LostSegmentCases, ExactlyItsReplicasAreReportedAndCanBeRepaired) {
  const auto [segment, truncated, running] = GetParam();
  if (!running) store_.reset();
  const auto file = Segments(directory_).at(segment);
  if (truncated) {
    std::filesystem::resize_file(file, 3 * kBytes);  // the third chunk lacks its end
  } else {
    std::filesystem::remove(file);
  }
  if (!running) OpenStore();
  std::set<ChunkId> lost;
  for (uint64_t id = 5 * segment + (truncated ? 3 : 1); id <= std::min(5 * segment + 5, kChunks); ++id) {
    lost.insert(ChunkId{id});
  }
  EXPECT_EQ(*store_->FindLostReplicas(), lost);
  EXPECT_TRUE(store_->FindLostReplicas()->empty());
  ExpectOnlyDamaged(lost);
  RebuildIndex();
  ExpectOnlyDamaged(lost);
  for (const ChunkId chunk : lost) {
    const Bytes data = Pattern(kBytes, chunk.value());
    ASSERT_TRUE(store_->SyncStart(chunk, epoch_, {epoch_, 1}, kBytes).ok());
    ASSERT_TRUE(store_->SyncWrite(chunk, 0, data, ChecksumRange(chunk, 0, data)).ok());
    ASSERT_TRUE(store_->SyncFinish(chunk, {epoch_, 1}, nullptr).ok());
  }
  EXPECT_TRUE(store_->Reclaim().ok());
  Reopen();
  ExpectOnlyDamaged({});
}

INSTANTIATE_TEST_SUITE_P(FirstAndActive, LostSegmentCases,
                         testing::Combine(testing::Values(size_t{0}, size_t{2}), testing::Bool(),
                                          testing::Bool()));

TEST_F(LostSegmentTest, TheNewestSegmentMissingAfterACrashIsAmnesia) {
  ContinueWith(CopyDirectory());
  std::filesystem::remove(Segments(directory_).back());
  OpenStore();
  EXPECT_TRUE(store_->amnesic());
  ASSERT_TRUE(store_->SetEpochFloor(Epoch{20}).ok());
  Reopen();
  EXPECT_FALSE(store_->amnesic());
}

TEST_F(LostSegmentTest, LostTogetherWithTheIndexItsBlocksAreNotTakenForHoles) {
  ASSERT_TRUE(store_->Seal(ChunkId{1}, {epoch_, 1}, nullptr).ok());
  store_.reset();
  std::filesystem::remove(Segments(directory_).front());
  RebuildIndex();
  EXPECT_EQ(ReadAll(ChunkId{1}).code(), StatusCode::kDamaged);
  EXPECT_EQ(*ReadAll(ChunkId{6}), Pattern(kBytes, 6));
}

TEST_F(LostSegmentTest, ARemovedDirectoryFailsTheDisk) {
  std::filesystem::remove_all(directory_ + "/segments");
  EXPECT_EQ(store_->FindLostReplicas().code(), StatusCode::kIoError);
  EXPECT_TRUE(store_->failed());
}

TEST(SegmentListTest, RandomSetsComeBackAndNonsenseIsRefused) {
  std::mt19937 random(1);
  for (uint32_t size = 0; size < 200; ++size) {
    std::set<uint32_t> numbers;
    for (uint32_t i = 0; i < size; ++i) numbers.insert(static_cast<uint32_t>(random() % 100 + 1));
    EXPECT_EQ(ParseSegmentList(FormatSegmentList(numbers)), numbers);
  }
  EXPECT_EQ(FormatSegmentList({1, 2, 3, 7}), "1-3,7");
  for (const char* text : {"", "0", "1,", "2,1", "3-2", "1-", "1x", "4294967296", "1-4294967295"}) {
    EXPECT_FALSE(ParseSegmentList(text)) << text;
  }
}

}  // namespace
}  // namespace cairn::chunkserver
