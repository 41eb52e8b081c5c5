#include "chunkserver/store/index_db.h"

#include <gtest/gtest.h>

#include <map>
#include <random>

#include "tests/state/temp_dir.h"

namespace cairn::chunkserver {
namespace {

// Or the checkpoint of a hung disk would block those of the others.
TEST(IndexDbTest, EachIndexAddsBackgroundThreads) {
  const master::TempDir dir;
  std::vector<std::unique_ptr<IndexDb>> open;
  for (const char* name : {"a", "b", "c", "d"}) open.push_back(*IndexDb::Open(dir.Sub(name), 1 << 20, /*create=*/true));
  for (const auto pool : {rocksdb::Env::HIGH, rocksdb::Env::LOW}) EXPECT_GE(rocksdb::Env::Default()->GetBackgroundThreads(pool), 4);
}

TEST(IndexDbTest, TheKeyBeforeIsFoundAmongWhatIsGatheredAndWhatIsStored) {
  const master::TempDir dir;
  const auto db = IndexDb::Open(dir.Sub("index"), 1 << 20, /*create=*/true);
  ASSERT_TRUE(db.ok()) << db.status().ToString();
  std::map<std::string, std::string> model;
  std::mt19937 random(1);
  const auto any_key = [&] { return std::string{static_cast<char>('a' + random() % 3), static_cast<char>('a' + random() % 12)}; };
  for (int step = 0; step < 5000; ++step) {
    IndexBatch batch;
    if (const std::string key = any_key(); random() % 3 == 0) {
      batch.Put(key, model[key] = std::to_string(step));
    } else {
      batch.Delete(key);
      model.erase(key);
    }
    ASSERT_TRUE((*db)->Write(batch).ok());
    ASSERT_TRUE(random() % 20 != 0 || (*db)->Scan("").ok());  // stores what is gathered

    const std::string key = any_key();
    std::optional<std::pair<std::string, std::string>> expected;
    if (auto it = model.upper_bound(key); it != model.begin() && (--it)->first[0] == key[0]) expected = *it;
    const auto found = (*db)->AtOrBefore(key.substr(0, 1), key);
    ASSERT_TRUE(found.ok());
    ASSERT_EQ(*found, expected) << step;
  }
}

TEST(IndexDbTest, WhatIsGatheredIsReadBackWhateverItsSize) {
  const master::TempDir dir;
  const auto db = IndexDb::Open(dir.Sub("index"), 1 << 20, /*create=*/true);
  ASSERT_TRUE(db.ok()) << db.status().ToString();
  std::map<std::string, std::string> model;
  std::mt19937 random(2);
  for (int step = 0; step < 400; ++step) {
    IndexBatch batch;
    for (int i = 0, count = step % 100 == 50 ? 3000 : 5; i < count; ++i) {
      const std::string key = std::to_string(random() % 20);
      batch.Put(key, model[key] = std::string(random() % 300, static_cast<char>(random())));
    }
    ASSERT_TRUE((*db)->Write(batch).ok());
    for (const auto& [key, value] : model) ASSERT_EQ(*(*db)->Get(key), value) << step;
  }
}

}  // namespace
}  // namespace cairn::chunkserver
