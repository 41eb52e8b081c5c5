// Extents of chunks that are overwritten, kept beside the index: they must say what the index says, and stay bounded.
#include "chunkserver/store/hot_extents.h"

#include <algorithm>
#include <map>
#include <random>
#include <set>

#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

Extent ExtentOf(uint64_t block, uint64_t blocks) {
  Extent extent;
  extent.block = block;
  extent.bytes = static_cast<uint32_t>(blocks * kBlockBytes);
  extent.at = {1, static_cast<uint32_t>(block * kBlockBytes)};
  extent.checksums.assign(blocks, 7);
  return extent;
}

size_t Touched(const ExtentMap& extents, std::vector<BlockRange> ranges) { return extents.In(ranges).size(); }

TEST(HotExtentsTest, FindsWhatTouchesARange) {
  HotExtents hot;
  hot.Insert(ChunkId(1), {ExtentOf(0, 10), ExtentOf(10, 5), ExtentOf(20, 1)});
  const ExtentMap* extents = hot.Find(ChunkId(1));
  ASSERT_NE(extents, nullptr);
  EXPECT_EQ(Touched(*extents, {{3, 4}}), 1u);
  EXPECT_EQ(Touched(*extents, {{9, 11}}), 2u);
  EXPECT_EQ(Touched(*extents, {{15, 20}}), 0u);
  EXPECT_EQ(Touched(*extents, {{20, 30}}), 1u);
  EXPECT_EQ(Touched(*extents, {{0, 100}}), 3u);
  EXPECT_EQ(Touched(*extents, {{3, 4}, {5, 6}, {20, 26}}), 2u) << "one that two ranges touch counts once";
}

TEST(ExtentMapTest, AgreesWithLookingAtEachExtent) {
  std::mt19937_64 random(7);
  for (const uint64_t longest : {1, 10, 200}) {
    ExtentMap map;
    std::map<uint64_t, uint64_t> ends;  // by first block
    const auto touching = [&](const std::vector<BlockRange>& ranges) {
      std::vector<uint64_t> blocks;
      for (const auto& extent : ends) {
        const auto touches = [&](const BlockRange& range) { return extent.first < range.end && extent.second > range.begin; };
        if (std::ranges::any_of(ranges, touches)) blocks.push_back(extent.first);
      }
      return blocks;
    };
    for (int step = 0; step < 3000; ++step) {
      const uint64_t block = random() % 1000, blocks = 1 + random() % (step % 50 == 0 ? 300 : longest);
      const bool put = step % 50 != 0;
      for (const uint64_t replaced : touching({{block, block + blocks}})) {
        if (replaced != block || !put) map.Erase(replaced);
        ends.erase(replaced);
      }
      if (put) {
        map.Put(ExtentOf(block, blocks));
        ends[block] = block + blocks;
      } else {
        map.Erase(block);  // there is none
      }
      std::vector<BlockRange> ranges;
      for (uint64_t at = random() % 1100; ranges.size() < 3; at = ranges.back().end + random() % 70) ranges.push_back({at, at + 1 + random() % 70});
      if (step % 7 == 0) ranges.back().end = kAllBlocks;
      std::vector<uint64_t> found;
      for (const Extent* extent : map.In(ranges)) {
        found.push_back(extent->block);
        ASSERT_EQ(extent->end_block(), ends.at(extent->block));
      }
      ASSERT_EQ(found, touching(ranges)) << "step " << step;
      ASSERT_EQ(map.size(), ends.size());
    }
  }
}

TEST(HotExtentsTest, OneOverwriteIsNotWorthLoadingTheChunk) {
  HotExtents hot;
  EXPECT_FALSE(hot.WorthLoading(ChunkId(5)));
  EXPECT_TRUE(hot.WorthLoading(ChunkId(5)));
}

TEST(HotExtentsTest, StaysWithinItsBounds) {
  HotExtents hot;
  std::vector<Extent> many;
  for (uint64_t block = 0; block < HotExtents::kMaxExtentsOfOne; ++block) many.push_back(ExtentOf(block, 1));
  for (uint64_t chunk = 1; chunk <= 3; ++chunk) hot.Insert(ChunkId(chunk), many);
  EXPECT_LE(hot.extents(), HotExtents::kMaxExtents);
  EXPECT_EQ(hot.Find(ChunkId(1)), nullptr) << "the one that was not asked for longest goes";
  ASSERT_NE(hot.Find(ChunkId(3)), nullptr);
  hot.Put(ChunkId(3), ExtentOf(1 << 20, 1));
  hot.Trim(ChunkId(3));
  EXPECT_EQ(hot.Find(ChunkId(3)), nullptr) << "a chunk with too many extents is not kept";
  hot.Forget(ChunkId(2));
  EXPECT_EQ(hot.extents(), 0u);
}

class HotExtentsStoreTest : public StoreFixture {};

// The first overwrite after a start asks the index for one block.
TEST_F(HotExtentsStoreTest, OneBlockIsReplacedWhereverItLies) {
  OpenStore();
  ASSERT_TRUE(Write(ChunkId(6), 0, Pattern(16 * kBlockBytes, 6)).ok());  // its extent is the key before those of the next one
  const ChunkId chunk(7);
  Bytes expected(12 * kBlockBytes);
  std::set<uint64_t> held;
  const auto write = [&](uint64_t block, uint64_t blocks) {
    const Bytes patch = Pattern(blocks * kBlockBytes, block + 100 * blocks);
    ASSERT_TRUE(Write(chunk, block * kBlockBytes, patch).ok());
    std::copy(patch.begin(), patch.end(), expected.begin() + static_cast<ptrdiff_t>(block * kBlockBytes));
    for (uint64_t i = 0; i < blocks; ++i) held.insert(block + i);
  };
  write(2, 5);
  write(10, 2);
  // A hole before all extents, the middle, begin and end of one, a hole behind one, the last block, the first.
  for (const uint64_t block : {1, 4, 2, 6, 7, 11, 0}) {
    Reopen();
    write(block, 1);
    ASSERT_EQ(*ReadAll(chunk), expected) << block;
    ASSERT_EQ(store_->Usage().used_bytes, (16 + held.size()) * kBlockBytes) << block;
  }
}

// Many overwrites of few chunks, so that all but the first are looked up there, with everything that changes extents in between.
TEST_F(HotExtentsStoreTest, OverwritesAgainAndAgainLeaveTheNewestBytes) {
  OpenStore();
  constexpr uint64_t kBytes = 2u << 20;
  std::mt19937_64 random(20'251);
  for (const ChunkId chunk : {ChunkId(7), ChunkId(8)}) {
    Bytes expected = Pattern(kBytes, chunk.value());
    ASSERT_TRUE(Write(chunk, 0, expected).ok());
    for (int i = 0; i < 400; ++i) {
      ASSERT_TRUE(i != 100 || store_->AllocatedBytes(chunk).ok());  // counted once, followed from then on
      const uint64_t offset = random() % (expected.size() - 1);
      const uint64_t length = std::min<uint64_t>(1 + random() % 40'000, expected.size() - offset);
      const auto at = expected.begin() + static_cast<ptrdiff_t>(offset);
      if (i % 97 == 96) {
        ASSERT_TRUE(Truncate(chunk, std::max<uint64_t>(offset, 1 << 20)).ok());
        expected.resize(std::max<uint64_t>(offset, 1 << 20));
      } else if (i % 31 == 30) {
        ASSERT_TRUE(Zero(chunk, offset, length).ok());
        std::fill(at, at + static_cast<ptrdiff_t>(length), std::byte{0});
      } else {
        const Bytes patch = Pattern(length, static_cast<uint64_t>(i));
        ASSERT_TRUE(Write(chunk, offset, patch).ok());
        std::copy(patch.begin(), patch.end(), at);
      }
    }
    ASSERT_EQ(*ReadAll(chunk), expected);
    const uint64_t counted = *store_->AllocatedBytes(chunk);
    const uint64_t used = store_->Usage().used_bytes;
    EXPECT_LE(used, (chunk.value() - 6) * (kBytes + kBlockBytes)) << "what was replaced still counts as live";
    Reopen();
    EXPECT_EQ(*ReadAll(chunk), expected);
    EXPECT_EQ(*store_->AllocatedBytes(chunk), counted) << "what was kept up differs from what is there";
  }
}

}  // namespace
}  // namespace cairn::chunkserver
