#include <gtest/gtest.h>

#include <iterator>
#include <random>

#include "master/replication/batch_codec.h"
#include "master/store/memory_store.h"
#include "tests/replicated_log/log_group.h"

namespace cairn::master {
namespace {

std::string RandomBytes(std::mt19937& random, size_t below) {
  std::string bytes(random() % below, '\0');
  for (char& byte : bytes) byte = static_cast<char>(random());
  return bytes;
}

std::string Damaged(std::string bytes, std::mt19937& random) {
  const size_t at = random() % (bytes.size() + 1);
  const size_t length = random() % 4 == 0 ? bytes.size() : random() % 3;
  return bytes.replace(at, length, RandomBytes(random, 3));
}

TEST(BatchCodecTest, EncodingIsAsDocumented) {
  const auto store = NewMemoryStore({});
  MetaTxn batch(store->Latest());
  batch.Put(Family::kInodes, "k", "vv");
  batch.Delete(Family::kDentries, "d");
  EXPECT_EQ(EncodeBatch(batch), "\x01\x01k\x02vv\x82\x01\x64");
  EXPECT_EQ(DecodeBatch("\x7f\x01k\x01v", &batch).code(), StatusCode::kVersionMismatch);
  EXPECT_EQ(DecodeBatch("\x01" + std::string(12, '\xff'), &batch).code(), StatusCode::kMalformed);
}

TEST(BatchCodecTest, RandomBatchesRoundTripAndRefusedOnesChangeNothing) {
  const auto store = NewMemoryStore({});
  std::mt19937 random(1);
  int refused = 0;
  for (int round = 0; round < 2000; ++round) {
    MetaTxn batch(store->Latest());
    for (size_t count = random() % 10; count > 0; --count) {
      const auto family = static_cast<Family>(random() % kFamilyCount);
      const std::string key = RandomBytes(random, 20);
      batch.Put(family, key, RandomBytes(random, round % 50 == 0 ? 40'000 : 200));
      if (random() % 3 == 0) batch.Delete(family, key);
    }
    const std::string bytes = EncodeBatch(batch);
    MetaTxn decoded(store->Latest());
    ASSERT_TRUE(DecodeBatch(bytes, &decoded).ok()) << round;
    for (size_t number = 0; number < kFamilyCount; ++number)
      ASSERT_TRUE(decoded.changes(static_cast<Family>(number)) == batch.changes(static_cast<Family>(number)))
          << round;
    decoded.Clear();
    if (DecodeBatch(Damaged(bytes, random), &decoded).ok()) continue;
    ++refused;
    ASSERT_TRUE(decoded.empty()) << round;
  }
  EXPECT_GT(refused, 500);
}

TEST(LogRecordTest, DamageInEtcdNeverReachesAStore) {
  int stopped = 0;
  for (uint32_t seed = 1; seed <= 200; ++seed) {
    std::mt19937 random(seed);
    LogGroup group;
    group.options.part_bytes = 20;
    group.Form(2);
    const StoreContents before = group[0].Contents();
    ASSERT_TRUE(group[0].Put("key", RandomBytes(random, 200)).ok());
    group[0].Kill();
    const auto& all = group.etcd.contents();
    const auto [key, value] = *std::next(all.begin(), static_cast<int>(random() % all.size()));
    ASSERT_TRUE(group.etcd.Txn({.puts = {{key, Damaged(value, random)}}}, 0).ok());
    group.RunFor(100);
    const StoreContents after = group[1].Contents();
    ASSERT_TRUE(group[1].exit_status.ok()) << seed;
    ASSERT_TRUE(after == before || after == group[0].Contents()) << seed;
    stopped += after == before ? 1 : 0;
  }
  EXPECT_GT(stopped, 50);
}

}  // namespace
}  // namespace cairn::master
