// The index's chunk list, after a version that does not know it has used the disk.
#include "chunkserver/store/index.h"
#include "chunkserver/store/index_db.h"
#include "chunkserver/store/index_keys.h"
#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

class ChunkListTest : public StoreFixture {
 protected:
  using Lengths = std::map<uint64_t, uint64_t>;

  // That version erases chunk 1, extends 2 and makes 3.
  void SetUp() override {
    OpenStore();
    for (const uint64_t chunk : {1u, 2u}) ASSERT_TRUE(Write(ChunkId{chunk}, 0, Pattern(10, 1)).ok());
    IndexBatch stale;
    for (const std::string& key : {std::string(keys::kListed), keys::Listed(ChunkId{1}),
                                   keys::Listed(ChunkId{2}), keys::Listed(ChunkId{3})})
      stale.changes.emplace_back(key, *ClosedDb()->Get(key));
    OpenStore();
    ASSERT_TRUE(Erase(ChunkId{1}).ok());
    for (const uint64_t chunk : {2u, 3u}) ASSERT_TRUE(Write(ChunkId{chunk}, 0, Pattern(20, 1)).ok());
    const auto db = ClosedDb();
    ASSERT_TRUE(db->Write(stale).ok() && db->StartFlush().ok() && db->WaitForFlush().ok());
  }
  std::unique_ptr<IndexDb> ClosedDb() {
    store_.reset();
    return *IndexDb::Open(directory_ + "/index", 1 << 20, /*create=*/false);
  }
  bool ClosesWithList() {
    store_.reset();
    return (*Index::Open({.directory = directory_ + "/index"}, /*create=*/false))->has_chunk_list();
  }
  Lengths Listed() {
    Lengths lengths;
    const auto add = [&](const replication::ReplicaInfo& info) {
      return lengths.emplace(info.chunk.value(), info.length).second;
    };
    EXPECT_TRUE(store_->ForEach(add).ok());
    return lengths;
  }
};

TEST_F(ChunkListTest, AStaleListIsBuiltAgainAndThenFollowsACrash) {
  OpenStore();
  EXPECT_EQ(Listed(), (Lengths{{2, 20}, {3, 20}}));
  ASSERT_TRUE(Erase(ChunkId{2}).ok());
  ASSERT_TRUE(Write(ChunkId{4}, 0, Pattern(30, 1)).ok());
  ContinueWith(CopyDirectory());
  OpenStore();
  EXPECT_EQ(Listed(), (Lengths{{3, 20}, {4, 30}}));
  EXPECT_TRUE(ClosesWithList());
}

TEST_F(ChunkListTest, AFullDiskDoesWithoutIt) {
  env_.free_bytes = 0;
  OpenStore();
  EXPECT_EQ(Listed(), (Lengths{{2, 20}, {3, 20}}));
  env_.free_bytes = -1;
  ASSERT_TRUE(Erase(ChunkId{2}).ok());
  EXPECT_FALSE(ClosesWithList());
  OpenStore();
  EXPECT_EQ(Listed(), (Lengths{{3, 20}}));
}

}  // namespace
}  // namespace cairn::chunkserver
