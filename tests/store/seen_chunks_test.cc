#include "chunkserver/store/seen_chunks.h"

#include <gtest/gtest.h>

#include <random>
#include <set>

namespace cairn::chunkserver {
namespace {

TEST(SeenChunksTest, AnyChunkFromBeforeTheStartMayHaveBeenHere) {
  SeenChunks seen(ChunkId(10'000));
  seen.Add(ChunkId(10'002));
  for (uint64_t id = 1; id <= 10'000; ++id) ASSERT_FALSE(seen.Never(ChunkId(id))) << id;
  EXPECT_TRUE(seen.Never(ChunkId(10'001)));
  seen.Add(ChunkId(UINT64_MAX));
  EXPECT_FALSE(seen.Never(ChunkId(UINT64_MAX)));
  EXPECT_FALSE(seen.Never(ChunkId(10'002)));
}

TEST(SeenChunksTest, IsExactWithinItsWindowAndCarefulBelowIt) {
  std::mt19937_64 random(1);
  SeenChunks seen;
  std::set<uint64_t> added;
  uint64_t around = 1;
  for (int round = 0; round < 100'000; ++round) {
    around += random() % 5'000 == 0 ? 3 * SeenChunks::kWindow : random() % 4;
    const uint64_t id = around + random() % (SeenChunks::kWindow + 100);
    const bool in_window = added.empty() || id + SeenChunks::kWindow > *added.rbegin();
    ASSERT_EQ(seen.Never(ChunkId(id)), in_window && !added.contains(id)) << id;
    seen.Add(ChunkId(id));
    added.insert(id);
  }
}

}  // namespace
}  // namespace cairn::chunkserver
