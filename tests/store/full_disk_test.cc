// Full and nearly full disks on ext4, XFS and btrfs.
#include <algorithm>
#include <random>

#include "chunkserver/store/file_system.h"
#include "tests/store/loop_disk.h"
#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

class FullDiskTest : public StoreFixture, public testing::WithParamInterface<std::string> {
 protected:
  static constexpr uint64_t kMib = uint64_t{1} << 20;

  struct ManualTimeEnv : SystemStoreEnv {
    uint64_t SteadySeconds() const override { return seconds; }
    std::atomic<uint64_t> seconds{0};
  };

  void SetUp() override {
    if (!disk_.mounted()) GTEST_SKIP() << LoopDisk::kWhySkipped;
    directory_ = disk_.path() + "/data";
    base_options_ = {.env = &time_};
    OpenStore();
  }
  void TearDown() override { store_.reset(); }

  uint64_t Room() {
    const StoreUsage usage = store_->Usage();
    return usage.free_bytes - std::min(usage.free_bytes, usage.reserve_bytes);
  }
  // The index grows and shrinks by megabytes, whenever its background compaction runs.
  uint64_t FreeOrInTheIndex() {
    uint64_t bytes = 0;
    for (const auto& file : std::filesystem::directory_iterator(directory_ + "/index")) {
      std::error_code gone;
      if (const uint64_t size = file.file_size(gone); !gone) bytes += size;
    }
    return bytes + store_->Usage().free_bytes;
  }
  // Writes chunks 1, 2, ... until the disk is full, and returns their number.
  uint64_t Fill(const Bytes& content) {
    uint64_t chunks = 0;
    Status status;
    while ((status = Write(ChunkId{chunks + 1}, 0, content)).ok()) ++chunks;
    EXPECT_EQ(status.code(), StatusCode::kNoSpace) << status.ToString();
    EXPECT_TRUE(store_->Flush().ok());
    return chunks;
  }
  // What the reclaimer does on an idle server.
  void Rest() {
    time_.seconds += 10;
    for (int rounds = 0; rounds < 200; ++rounds) {
      ASSERT_EQ(store_->Reclaim().status().ToString(), "ok");
      if (!store_->Usage().reclaim_again) return;
    }
    FAIL() << "compaction does not end";
  }

  ManualTimeEnv time_;
  LoopDisk disk_{root_ + "/mount", GetParam(), GetParam() == "ext4" ? 200 : 300};
};

TEST_P(FullDiskTest, OverwritingGoesOnAtNineTenths) {
  const uint64_t room = Room();
  const Bytes source = Pattern(kMib, 1);
  std::vector<Bytes> chunks(room * 9 / 10 / kMib, source);
  for (size_t i = 0; i < chunks.size(); ++i) ASSERT_TRUE(Write(ChunkId{i + 1}, 0, source).ok());
  std::mt19937_64 random(1);
  // Four times the free space, in writes of which most leave nothing to punch.
  for (uint64_t written = 0; written < room * 4 / 10;) {
    const Bytes data = Pattern(random() % 4 == 0 ? 16'384 : 4096, written);
    const size_t chunk = random() % chunks.size();
    const uint64_t offset = random() % (kMib / data.size()) * data.size();
    ASSERT_EQ(Write(ChunkId{chunk + 1}, offset, data).ToString(), "ok") << "after " << written << " bytes";
    std::copy(data.begin(), data.end(), chunks[chunk].data() + offset);
    written += data.size();
  }
  store_.reset();
  std::filesystem::remove_all(directory_ + "/index");
  ASSERT_NO_FATAL_FAILURE(OpenStore());
  EXPECT_FALSE(store_->amnesic());
  for (size_t i = 0; i < chunks.size(); ++i) ASSERT_TRUE(*ReadAll(ChunkId{i + 1}) == chunks[i]) << i;
}

TEST_P(FullDiskTest, ThinlySpreadDeletesComeBackWithoutWrites) {
  const Bytes content = Pattern(50'000, 1);
  const uint64_t chunks = Fill(content);
  const uint64_t before = FreeOrInTheIndex();
  for (uint64_t id = 10; id <= chunks; id += 10) ASSERT_TRUE(Erase(ChunkId{id}).ok());
  Rest();
  EXPECT_GT(FreeOrInTheIndex(), before + chunks / 10 * content.size() * 3 / 4);
  const auto segments = Segments(directory_);
  Rest();
  EXPECT_EQ(Segments(directory_), segments) << "nothing is rewritten without a gain";
  EXPECT_EQ(*ReadAll(ChunkId{11}), content);
}

TEST_P(FullDiskTest, EverythingThatADeleteNeedsWorksWithoutAFreeBlock) {
  const uint64_t chunks = Fill(Pattern(kMib, 1));
  const auto mend = Pattern(kMib, 2);
  const Stamp base = Info(ChunkId{2}).accepted;
  ASSERT_EQ(store_->SyncStart(ChunkId{2}, epoch_, base, kMib).ToString(), "ok");
  ASSERT_EQ(store_->SyncWrite(ChunkId{2}, 0, mend, ChecksumRange(ChunkId{2}, 0, mend)).ToString(), "ok");
  ASSERT_TRUE(store_->SyncFinish(ChunkId{2}, base, nullptr).ok());

  ASSERT_TRUE(disk_.Run(
      R"(for bs in 1M 4k 4k; do dd if=/dev/zero bs=$bs >>"$d/other" 2>/dev/null; sync -f "$d"; done)"));
  const ChunkId first{1};
  epoch_ = Epoch{20};
  store_->Probe();
  EXPECT_EQ(store_->Fence(first, epoch_, nullptr).ToString(), "ok");
  EXPECT_EQ(store_->Begin(first, epoch_, Info(first).accepted, nullptr).ToString(), "ok");
  EXPECT_EQ(Zero(first, 100'001, 50'000).ToString(), "ok");
  EXPECT_EQ(Truncate(first, 5000).ToString(), "ok");
  EXPECT_EQ(store_->Seal(first, Info(first).accepted, nullptr).ToString(), "ok");
  EXPECT_EQ(store_->Flush().ToString(), "ok");
  for (uint64_t id = 2; id <= chunks; ++id) {
    ASSERT_EQ(store_->PrepareDelete(ChunkId{id}, Epoch{30}, nullptr).ToString(), "ok");
    ASSERT_EQ(Erase(ChunkId{id}).ToString(), "ok");
  }
  Rest();
  EXPECT_GT(Room(), chunks * kMib / 2);
  EXPECT_EQ(*ReadAll(first), Pattern(5000, 1));
}

TEST_P(FullDiskTest, DirectoriesThatShareSpaceHaveOneFileSystemId) {
  const std::string part = disk_.path() + "/part";
  const std::string bound = disk_.path() + "/bound";
  ASSERT_TRUE(disk_.Run((GetParam() == "btrfs" ? "btrfs -q subvolume create " : "mkdir ") + part));
  ASSERT_TRUE(disk_.Run("mkdir " + bound + " && mount --bind " + part + " " + bound));
  EXPECT_EQ(FileSystemId(part), FileSystemId(directory_));
  EXPECT_EQ(FileSystemId(bound), FileSystemId(directory_));
  EXPECT_NE(FileSystemId(root_), FileSystemId(directory_));
}

INSTANTIATE_TEST_SUITE_P(FileSystems, FullDiskTest, testing::Values("ext4", "xfs", "btrfs"),
                         [](const auto& type) { return type.param; });

}  // namespace
}  // namespace cairn::chunkserver
