#include "chunkserver/store/defragmenter.h"

#include <algorithm>
#include <random>
#include <utility>

#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

class DefragmenterTest : public StoreFixture {
 protected:
  static constexpr ChunkId kImage{1};
  static constexpr uint64_t kWindow = Defragmenter::kWindowBlocks * kBlockBytes;

  struct WatchedEnv : SystemStoreEnv {
    uint64_t SteadySeconds() const override { return now_s; }
    Result<FileSystemSpace> Space(const std::string&) const override {
      return FileSystemSpace{uint64_t{100} << 30, free_gib << 30};
    }
    ssize_t Pread(int fd, void* to, size_t bytes, int64_t offset) override {
      ++reads;
      if (on_read) std::exchange(on_read, nullptr)();
      return SystemStoreEnv::Pread(fd, to, bytes, offset);
    }
    uint64_t now_s = 1000;
    uint64_t free_gib = 90;
    uint64_t reads = 0;
    std::function<void()> on_read;
  };

  void SetUp() override {
    base_options_.env = &watched_;
    OpenStore();
    for (uint64_t i = 0; i < 2; ++i) Put(i * kWindow, kWindow);
    ASSERT_EQ(RestAndDefragment(), 0u);  // the pass after the start is over
  }
  void TearDown() override { store_.reset(); }
  void Put(uint64_t offset, size_t bytes) {
    const Bytes data = Pattern(bytes, ++writes_);
    ASSERT_TRUE(Write(kImage, offset, data).ok());
    image_.resize(std::max(image_.size(), offset + bytes));
    std::ranges::copy(data, image_.data() + offset);
  }
  void Scatter() {
    for (uint64_t at = 0; at < 2 * kWindow; at += uint64_t{5} * kBlockBytes) Put(at, kBlockBytes);
  }
  uint64_t Defragment() {
    uint64_t bytes = 0;
    while (const std::optional<uint64_t> step = *store_->Defragment()) bytes += *step;
    return bytes;
  }
  uint64_t RestAndDefragment() {
    watched_.now_s += Defragmenter::kRestSeconds;
    return Defragment();
  }
  // Returns the reads that it took.
  uint64_t CheckImage() {
    watched_.reads = 0;
    const Result<Bytes> read = ReadAll(kImage);
    EXPECT_TRUE(read.ok() && *read == image_) << read.status().ToString();
    return watched_.reads;
  }

  WatchedEnv watched_;
  Bytes image_;
  uint64_t writes_ = 0;
};

TEST_F(DefragmenterTest, AnOverwrittenChunkReadsLikeAFreshOneAfterARest) {
  const uint64_t fresh = CheckImage();
  Scatter();
  ASSERT_TRUE(store_->Flush().ok());
  const Stamp stamp = Info(kImage).accepted;
  EXPECT_GT(CheckImage(), 200u);
  EXPECT_EQ(Defragment(), 0u);
  EXPECT_EQ(store_->Usage().defragment_backlog, 1u);
  EXPECT_EQ(RestAndDefragment(), 2 * kWindow);
  EXPECT_EQ(CheckImage(), fresh);
  EXPECT_EQ(Info(kImage).accepted, stamp);
  EXPECT_EQ(Info(kImage).durable, stamp);
  EXPECT_EQ(store_->Usage().defragmented_bytes, 2 * kWindow);
  ASSERT_TRUE(store_->Reclaim().ok());
  EXPECT_LT(AllocatedBytes(directory_), 3 * kWindow);
}

TEST_F(DefragmenterTest, FragmentsFromBeforeARestartAreRewrittenOnce) {
  Scatter();
  for (const uint64_t expected : {2 * kWindow, uint64_t{0}}) {
    Reopen();
    EXPECT_EQ(RestAndDefragment(), expected);
    EXPECT_EQ(CheckImage(), 2u);
  }
}

TEST_F(DefragmenterTest, ARestartExaminesOnlyWhatWasStillWaiting) {
  for (uint64_t chunk = 2; chunk < 30; ++chunk)
    ASSERT_TRUE(Write(ChunkId{chunk}, kWindow, Pattern(1, 1)).ok());
  Scatter();
  ASSERT_TRUE(Write(ChunkId{30}, 0, Pattern(1, 1)).ok());
  ASSERT_EQ(Defragment(), 0u);
  Reopen();
  watched_.now_s += Defragmenter::kRestSeconds;
  int steps = 0;
  while (*store_->Defragment()) ++steps;
  EXPECT_LT(steps, 10);
  EXPECT_EQ(CheckImage(), 2u);
}

TEST_F(DefragmenterTest, ADiskThatNeverRestsIsDefragmentedEventually) {
  Scatter();
  watched_.now_s += Defragmenter::kPatienceSeconds;
  Put(0, 1);
  EXPECT_EQ(Defragment(), 2 * kWindow);
}

TEST_F(DefragmenterTest, ANearlyFullDiskWaitsForRoom) {
  Scatter();
  watched_.free_gib = 3;
  EXPECT_EQ(RestAndDefragment(), 0u);
  watched_.free_gib = 10;
  EXPECT_EQ(Defragment(), 2 * kWindow);
}

TEST_F(DefragmenterTest, AWriteDuringTheRewriteIsKept) {
  Scatter();
  watched_.on_read = [this] { Put(kBlockBytes, kBlockBytes); };
  EXPECT_EQ(RestAndDefragment(), kWindow);
  EXPECT_EQ(RestAndDefragment(), kWindow);
  EXPECT_EQ(CheckImage(), 2u);
}

TEST_F(DefragmenterTest, ADamagedBlockIsReportedAndNotMoved) {
  Scatter();
  const auto segment = Segments(directory_).back();
  FlipByte(segment, Find(segment, Bytes(image_.begin(), image_.begin() + 64)));
  std::vector<ChunkId> reported;
  store_->ReportDamageTo(
      [&](ChunkId chunk, uint64_t, uint64_t, const std::string&) { reported.push_back(chunk); });
  watched_.now_s += Defragmenter::kRestSeconds;
  EXPECT_EQ(store_->Defragment().code(), StatusCode::kCorrupt);
  EXPECT_EQ(Defragment(), 0u);
  EXPECT_EQ(reported, std::vector{kImage});
  EXPECT_TRUE(Info(kImage).corrupt);
}

TEST_F(DefragmenterTest, RandomChangesKeepBytesAndHolesAndBoundTheRewriting) {
  std::mt19937_64 random(writes_);
  uint64_t rewritten = 0;
  constexpr uint64_t kChanges = 600;
  for (uint64_t change = 1; change <= kChanges; ++change) {
    const uint64_t offset = random() % (3 * kWindow);
    const uint64_t bytes = 1 + random() % 20'000;
    if (change % 5 == 0 && offset + bytes < image_.size()) {
      ASSERT_TRUE(Zero(kImage, offset, bytes).ok());
      std::fill_n(image_.data() + offset, bytes, std::byte{0});
    } else {
      Put(offset, bytes);
    }
    const uint64_t allocated = *store_->AllocatedBytes(kImage);
    rewritten += RestAndDefragment();
    ASSERT_EQ(*store_->AllocatedBytes(kImage), allocated);
    if (change % 100 != 0) continue;
    CheckImage();
    ASSERT_TRUE(store_->Reclaim().ok());
    store_.reset();
    std::filesystem::remove_all(directory_ + "/index");
    OpenStore();
    CheckImage();
  }
  EXPECT_GT(rewritten, 10 * kWindow);
  EXPECT_LE(rewritten, kChanges * (128 << 10));
}

}  // namespace
}  // namespace cairn::chunkserver
