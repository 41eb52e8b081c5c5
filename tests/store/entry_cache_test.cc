#include "chunkserver/store/entry_cache.h"

#include <gtest/gtest.h>

#include <map>
#include <random>

namespace cairn::chunkserver {
namespace {

ChunkId OfOneSet(uint64_t number) { return ChunkId(1 + number * EntryCache::kSets); }

TEST(EntryCacheTest, WhatIsUsedStaysAndTheOldestGoes) {
  EntryCache cache;
  for (uint64_t number = 0; number < 100; ++number) {
    cache.Put(OfOneSet(number), {});
    ASSERT_NE(cache.Find(OfOneSet(0)), nullptr) << number;
  }
  EXPECT_NE(cache.Find(OfOneSet(101 - EntryCache::kWays)), nullptr);
  EXPECT_EQ(cache.Find(OfOneSet(100 - EntryCache::kWays)), nullptr);
  EXPECT_EQ(cache.Find(ChunkId{}), nullptr) << "a free place is no chunk";
}

TEST(EntryCacheTest, WhatItFindsIsWhatWasPutLast) {
  EntryCache cache;
  std::map<ChunkId, uint64_t> put;
  std::mt19937 random(5);
  int found = 0;
  for (uint64_t step = 0; step < 30'000; ++step) {
    const ChunkId chunk(OfOneSet(random() % 20).value() + random() % 3);
    if (const auto dice = random() % 10; dice == 0) {
      cache.Forget(chunk);
      put.erase(chunk);
    } else if (dice < 5) {
      cache.Put(chunk, {.blocks = step});
      put[chunk] = step;
    } else if (const EntryCache::Cached* cached = cache.Find(chunk)) {
      ASSERT_TRUE(put.contains(chunk)) << step;
      ASSERT_EQ(cached->blocks, put[chunk]) << step;
      ++found;
    }
  }
  EXPECT_GT(found, 3000);
}

}  // namespace
}  // namespace cairn::chunkserver
