// What happens under a store's write lock, counted in allocations, and who gets the lock next.
#include "chunkserver/store/write_lock.h"

#include <cstdlib>
#include <new>
#include <thread>

#include "chunkserver/store/index.h"
#include "tests/store/store_fixture.h"

namespace {
std::atomic<uint64_t> locked_allocations{0};
}  // namespace

[[gnu::noinline]] void* operator new(size_t bytes, const std::nothrow_t&) noexcept {
  if (cairn::chunkserver::WriteLock::HeldByThisThread()) ++locked_allocations;
  return std::malloc(bytes);
}
[[gnu::noinline]] void* operator new(size_t bytes) {
  void* const memory = operator new(bytes, std::nothrow);
  if (memory == nullptr) std::abort();
  return memory;
}
[[gnu::noinline]] void operator delete(void* memory) noexcept { std::free(memory); }
[[gnu::noinline]] void operator delete(void* memory, size_t) noexcept { std::free(memory); }

namespace cairn::chunkserver {
namespace {

class WriteLockTest : public StoreFixture {
 protected:
  // Short of space, so that reclaiming takes all of its paths.
  struct UnsyncedEnv : SystemStoreEnv {
    Result<FileSystemSpace> Space(const std::string&) const override {
      return FileSystemSpace{uint64_t{100} << 30, uint64_t{3} << 30};
    }
    int SyncFile(int, SyncPoint) override { return 0; }
    int SyncDirectory(const std::string&, SyncPoint) override { return 0; }
  };

  void TearDown() override { store_.reset(); }

  uint64_t CostOfMaintenance(uint64_t segments) {
    directory_ = root_ + "/" + std::to_string(segments);
    base_options_.env = &unsynced_;
    base_options_.segment_bytes = 64 << 10;
    OpenStore();
    const Bytes data = Pattern(33'000, 1);
    for (uint64_t chunk = 1; chunk <= segments; ++chunk) EXPECT_TRUE(Write(ChunkId{chunk}, 0, data).ok());
    Reopen();
    EXPECT_GE(Segments(directory_).size(), segments);
    locked_allocations = 0;
    EXPECT_TRUE(Write(ChunkId{1}, 0, data).ok());
    EXPECT_TRUE(Erase(ChunkId{2}).ok());
    EXPECT_GT(*store_->Reclaim(), 0u);
    EXPECT_TRUE(store_->FindLostReplicas()->empty());
    EXPECT_EQ(store_->Usage().chunks, segments - 1);
    EXPECT_LT(std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {}), 300);
    store_.reset();
    return locked_allocations;
  }

  UnsyncedEnv unsynced_;
};

TEST_F(WriteLockTest, MaintenanceDoesNotGrowWithTheSegments) {
  const uint64_t few = CostOfMaintenance(10);
  ASSERT_GT(few, 0u);
  EXPECT_LE(CostOfMaintenance(600), few + 100);
}

TEST_F(WriteLockTest, ACheckpointOfAFullDiskIsShortAndComplete) {
  constexpr uint32_t kSegments = 75'000;
  auto index = *Index::Open({.directory = directory_}, /*create=*/true);
  for (uint32_t segment = 1; segment <= kSegments; ++segment) {
    const Record record{.chunk = ChunkId{1}, .payload_bytes = segment};
    ASSERT_TRUE(index->Apply(record, {.begin = {segment, 0}, .end = {segment, 200}}).ok());
  }
  locked_allocations = 0;
  {
    WriteLock mu;
    const std::lock_guard lock(mu);
    ASSERT_TRUE(index->Freeze({kSegments, 200}).ok());
  }
  EXPECT_LT(locked_allocations, 5000u);
  ASSERT_TRUE(index->FinishCheckpoint().ok());
  const SegmentUses before = index->segments().All();
  EXPECT_EQ(before.size(), kSegments);
  index.reset();
  index = *Index::Open({.directory = directory_}, /*create=*/false);
  EXPECT_TRUE(index->segments().All() == before);
}

TEST_F(WriteLockTest, AWaiterGoesBeforeTheHoldersNextTurn) {
  WriteLock mu;
  for (int round = 0; round < 50; ++round) {
    bool served = false;
    mu.lock();
    const std::jthread waiter([&] {
      const std::lock_guard lock(mu);
      served = true;
    });
    while (!mu.starving()) std::this_thread::yield();
    mu.unlock();
    const std::lock_guard lock(mu);
    ASSERT_TRUE(served);
  }
}

// The hang detector gives up on a disk whose `synced` stands still.
TEST_F(WriteLockTest, ADiskThatIsNeverSyncedStillShowsProgress) {
  base_options_.env = &unsynced_;
  base_options_.segment_bytes = 64 << 20;
  OpenStore();
  if ((*SegmentFile::Open(directory_ + "/segments", 1, false))->direct_fd() < 0)
    GTEST_SKIP() << "needs O_DIRECT";
  uint64_t before = store_->progress().synced;
  ASSERT_TRUE(Write(ChunkId{1}, 0, Pattern(1 << 20, 1)).ok());
  EXPECT_NE(store_->progress().synced, before);
  before = store_->progress().synced;
  const Bytes cached = Pattern(32 << 10, 2);
  ASSERT_TRUE(Write(ChunkId{1}, 0, cached).ok());
  EXPECT_EQ(store_->progress().synced, before);
  for (int i = 0; i < 900; ++i) ASSERT_TRUE(Write(ChunkId{1}, 0, cached).ok());
  EXPECT_NE(store_->progress().synced, before) << "appends wait for writeback";
}

}  // namespace
}  // namespace cairn::chunkserver
