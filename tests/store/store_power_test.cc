// Every place where the chunk store waits for the disk (SyncPoint), left out one at a time on a disk that forgets what was not synced:
// each of them must then be missed. A point without a story here, or a sync without a point, fails the test too.
// The same for its other rules (StoreRule).
#include <algorithm>
#include <array>
#include <future>
#include <set>
#include <utility>

#include "tests/power/forgetful_disk.h"
#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

namespace fs = std::filesystem;
using power::ForgetfulDisk;

constexpr Uuid kCluster{5, 5};
constexpr int kSeeds = 24;  // 0: nothing unsynced is left, 1: everything is, others: any part of it
// A canary may need three things at once to be left or not: one seed in nine. The first that catches it ends the search.
constexpr int kCanarySeeds = 400;

class PowerEnv final : public SystemStoreEnv {
 public:
  Uuid BootId() const override { return boot; }
  uint64_t SteadySeconds() const override { return SystemStoreEnv::SteadySeconds() + rested_s; }
  int SyncFile(int fd, SyncPoint point) override { return Sync(point, [&] { return SystemStoreEnv::SyncFile(fd, point); }); }
  int SyncDirectory(const std::string& directory, SyncPoint point) override {
    return Sync(point, [&] { return SystemStoreEnv::SyncDirectory(directory, point); });
  }
  Result<FileSystemSpace> Space(const std::string& directory) const override {
    CAIRN_ASSIGN_OR_RETURN(FileSystemSpace space, SystemStoreEnv::Space(directory));
    space.free_bytes = std::min<uint64_t>(space.free_bytes, free_bytes);
    return space;
  }

  Uuid boot{1, 1};
  std::atomic<uint64_t> rested_s = 0;
  std::atomic<uint64_t> free_bytes = UINT64_MAX;
  SyncPoint broken = SyncPoint::kCount;
  std::set<SyncPoint> seen;

 private:
  template <typename Do>
  int Sync(SyncPoint point, const Do& perform) {
    std::lock_guard lock(mu_);
    seen.insert(point);
    if (point == broken) return 0;
    power::NamedSync named;
    return perform();
  }
  std::mutex mu_;
};

class StorePowerTest : public StoreFixture {
 protected:
  ~StorePowerTest() override {
    before_.reset();  // both use the environment
    store_.reset();
  }
  // A directory that is on disk, below which the store makes its own.
  void Begin(SyncPoint broken) {
    store_.reset();
    disk_.reset();
    fs::remove_all(root_ + "/a");
    fs::create_directories(root_ + "/a");
    disk_ = std::make_unique<ForgetfulDisk>(root_ + "/a");
    power_env_.seen.clear();
    power_env_.free_bytes = UINT64_MAX;
    power_env_.broken = broken;
    power_env_.boot = Uuid{1, 1};
    base_options_.env = &power_env_;
    base_options_.segment_bytes = 64 << 10;
    directory_ = disk_->directory() + "/data/disk1";
    OpenStore();
  }
  // Power is lost and the machine boots. What is wrong with the store then, or nothing.
  std::string Boot(uint64_t seed, bool without_index = false) {
    const std::string left = root_ + "/left" + std::to_string(++cuts_);
    disk_->Cut(left, seed);
    if (without_index) fs::remove_all(left + "/data/disk1/index");
    for (const std::string& path : disk_->Unnamed()) {
      if (path.find("/index") == std::string::npos)  // RocksDB looks after its own
        ADD_FAILURE() << path << " is synced at a place that SyncPoint does not name";
    }
    const SyncPoint broken = std::exchange(power_env_.broken, SyncPoint::kCount);
    power_env_.boot = Uuid{2, ++boots_};
    StoreOptions options = Options();
    options.directory = left + "/data/disk1";
    auto opened = ChunkStore::Open(options);
    power_env_.broken = broken;
    if (!opened.ok()) return opened.status().ToString();
    before_ = std::move(store_);
    store_ = *std::move(opened);
    return "";
  }
  // Goes back to the store that has not lost power, for another seed.
  void Resume() {
    if (before_ == nullptr) return;
    store_ = std::move(before_);
  }
  std::string Holds(ChunkId chunk, const Bytes& expected) {
    if (!Known(chunk)) return "chunk " + ToString(chunk) + " was flushed and is not known";
    const Result<Bytes> found = ReadAll(chunk);
    if (!found.ok()) return "chunk " + ToString(chunk) + ": " + found.status().ToString();
    return *found == expected ? "" : "chunk " + ToString(chunk) + " has other bytes than were flushed";
  }

  // What was flushed is there, also over several segments.
  std::string Flushed(uint64_t seed) {
    std::map<ChunkId, Bytes> flushed;
    for (uint64_t i = 1; i <= 6; ++i) {
      const ChunkId chunk(i);
      flushed[chunk] = Pattern(20'000, i);
      EXPECT_TRUE(Write(chunk, 0, flushed[chunk]).ok());
    }
    EXPECT_TRUE(store_->Flush().ok());
    EXPECT_GE(Segments(directory_).size(), 2u);
    EXPECT_TRUE(Write(ChunkId(7), 0, Pattern(9000, 7)).ok());  // this may be lost
    std::string wrong = Boot(seed);
    for (const auto& [chunk, bytes] : flushed) {
      if (wrong.empty()) wrong = Holds(chunk, bytes);
    }
    Resume();
    return wrong;
  }

  // A process is killed before it flushed; the next one finds the records, and is asked to flush.
  std::string ReadBack(uint64_t seed) {
    const Bytes data = Pattern(20'000, 8);
    EXPECT_TRUE(Write(ChunkId(8), 0, data).ok());
    auto crashed = disk_->Copy(root_ + "/crashed" + std::to_string(++cuts_));
    store_.reset();
    directory_ = crashed->directory() + "/data/disk1";
    disk_ = std::move(crashed);
    OpenStore();
    EXPECT_TRUE(store_->Flush().ok());
    return HoldsAfterBoot(seed, ChunkId(8), data);
  }

  // Whose disk it is, and that it may have forgotten something.
  std::string SmallFiles(uint64_t seed) {
    EXPECT_TRUE(store_->SetIdentity(kCluster, Uuid{6, 6}, ServerId(3)).ok());
    std::string wrong = Boot(seed);
    if (wrong.empty() && store_->identity().cluster != kCluster) wrong = "the disk does not know its cluster";
    if (wrong.empty() && !store_->amnesic()) wrong = "a loss of power is not told";
    Resume();
    return wrong;
  }

  // A chunk is erased; its segment is removed, and later the one that says that it was erased. If the first came back without the
  // second, an index that is built again would hold the chunk.
  std::string Removed(uint64_t seed) {
    const ChunkId gone(20), rest(21), large(22), stays(23);
    const Bytes kept = Pattern(30'000, 23);
    EXPECT_TRUE(Write(gone, 0, Pattern(30'000, 20)).ok());
    EXPECT_TRUE(Write(rest, 0, Pattern(20'000, 21)).ok());
    EXPECT_TRUE(Write(large, 0, Pattern(40'000, 22)).ok());  // begins the second segment
    EXPECT_TRUE(Erase(gone).ok());
    EXPECT_TRUE(Erase(rest).ok());
    EXPECT_TRUE(Write(stays, 0, kept).ok());  // begins the third
    EXPECT_TRUE(store_->Flush().ok());
    EXPECT_EQ(Segments(directory_).size(), 3u);
    EXPECT_TRUE(store_->Reclaim().ok());
    EXPECT_EQ(Segments(directory_).size(), 2u);
    EXPECT_TRUE(Erase(large).ok());
    EXPECT_TRUE(store_->Reclaim().ok());
    EXPECT_EQ(Segments(directory_).size(), 1u);
    std::string wrong = Boot(seed, /*without_index=*/seed % 2 == 0);
    if (wrong.empty() && Known(gone)) wrong = "a chunk that was erased is back";
    if (wrong.empty()) wrong = Holds(stays, kept);
    Resume();
    return wrong;
  }

  // A chunk that is the only thing alive in the first segment, so that Reclaim moves it.
  void LeaveAlone(ChunkId chunk, const Bytes& bytes) {
    EXPECT_TRUE(Write(chunk, 0, bytes).ok());
    EXPECT_TRUE(Write(ChunkId(31), 0, Pattern(40'000, 31)).ok());
    EXPECT_TRUE(Write(ChunkId(32), 0, Pattern(30'000, 32)).ok());  // begins the second segment
    EXPECT_TRUE(Erase(ChunkId(31)).ok());
    EXPECT_TRUE(store_->Flush().ok());
  }
  std::string HoldsAfterBoot(uint64_t seed, ChunkId chunk, const Bytes& expected) {
    std::string wrong = Boot(seed);
    if (wrong.empty()) wrong = Holds(chunk, expected);
    Resume();
    return wrong;
  }

  // What was flushed is moved, and its old place given back.
  std::string Moved(uint64_t seed) {
    const Bytes data = Pattern(9000, 30);
    LeaveAlone(ChunkId(30), data);
    EXPECT_TRUE(store_->Reclaim().ok());
    EXPECT_EQ(Segments(directory_).size(), 1u);
    return HoldsAfterBoot(seed, ChunkId(30), data);
  }

  // The same between a reader's look into the index and its read.
  std::string MovedUnderAReader(uint64_t) {
    const Bytes data = Pattern(9000, 30);
    LeaveAlone(ChunkId(30), data);
    EXPECT_TRUE(store_->Seal(ChunkId(30), Info(ChunkId(30)).accepted, nullptr).ok());
    const fs::path first = Segments(directory_).front();
    std::future<Result<uint64_t>> reclaimed;  // ends after the map
    const Result<LocalMap> map = store_->MapLocally({.chunk = ChunkId(30), .want = Info(ChunkId(30)).accepted});
    EXPECT_TRUE(map.ok()) << map.status().ToString();
    reclaimed = std::async(std::launch::async, [this] { return store_->Reclaim(); });
    reclaimed.wait_for(std::chrono::milliseconds(100));
    return fs::exists(first) ? "" : "a reader's bytes were given back";
  }

  // What was flushed is defragmented; for every third seed its old places are given back, too.
  std::string Defragmented(uint64_t seed) {
    const ChunkId chunk(35);
    const Bytes data = Pattern(20 * kBlockBytes, 35);
    for (auto at = data.begin(); at != data.end(); at += kBlockBytes)
      EXPECT_TRUE(Write(chunk, static_cast<uint64_t>(at - data.begin()), Bytes(at, at + kBlockBytes)).ok());
    EXPECT_TRUE(store_->Flush().ok());
    power_env_.rested_s += 60;
    EXPECT_EQ(*store_->Defragment(), data.size());
    EXPECT_TRUE(seed % 3 != 2 || store_->Reclaim().ok());
    return HoldsAfterBoot(seed, chunk, data);
  }

  // A copy was answered as made.
  std::string Copied(uint64_t seed) {
    const ChunkId chunk(40);
    const Stamp base{Epoch{20}, 5};
    const Bytes data = Pattern(kBlockBytes, 40);
    EXPECT_TRUE(store_->SyncStart(chunk, Epoch{21}, base, data.size()).ok());
    EXPECT_TRUE(store_->SyncWrite(chunk, 0, data, std::array{BlockChecksum(chunk, 0, data)}).ok());
    EXPECT_TRUE(store_->SyncFinish(chunk, base, nullptr).ok());
    return HoldsAfterBoot(seed, chunk, data);
  }

  std::string Floor(uint64_t seed) {
    EXPECT_TRUE(store_->SetEpochFloor(Epoch{50}).ok());
    std::string wrong = Boot(seed);
    if (wrong.empty() && store_->epoch_floor() != Epoch{50}) wrong = "the epoch floor is forgotten";
    Resume();
    return wrong;
  }

  // A store that was closed has everything, also when there was no room for its index.
  std::string ClosedFull(uint64_t seed) {
    const Bytes data = Pattern(9000, 60);
    EXPECT_TRUE(Write(ChunkId(60), 0, data).ok());
    power_env_.free_bytes = 0;
    store_.reset();
    power_env_.free_bytes = UINT64_MAX;
    return HoldsAfterBoot(seed, ChunkId(60), data);
  }

  // An overwrite that was not flushed is there whole or not at all.
  std::string Torn(uint64_t seed) {
    const ChunkId chunk(70);
    const Bytes before = Pattern(9000, 70), after = Pattern(9000, 71);
    EXPECT_TRUE(Write(chunk, 0, before).ok());
    EXPECT_TRUE(store_->Flush().ok());
    EXPECT_TRUE(Write(chunk, 0, after).ok());
    std::string wrong = Boot(seed);
    if (wrong.empty()) wrong = Holds(chunk, Info(chunk).accepted.seq == 1 ? before : after);
    Resume();
    return wrong;
  }

  // A flipped bit is not served after a write to another part of its block.
  std::string Merged(uint64_t) {
    const ChunkId chunk(80);
    const Bytes data = Pattern(kBlockBytes, 80);
    EXPECT_TRUE(Write(chunk, 0, data).ok());
    FlipByte(Segments(directory_).back(), Find(Segments(directory_).back(), data) + 2000);
    (void)Write(chunk, 0, Bytes(data.begin(), data.begin() + 10));
    return ReadAll(chunk).ok() ? Holds(chunk, data) : "";
  }

  // Writes take what they can get; deleting still works.
  std::string Filled(uint64_t) {
    uint64_t chunk = 90;
    for (power_env_.free_bytes = uint64_t{1} << 34; power_env_.free_bytes > 0; power_env_.free_bytes = power_env_.free_bytes / 16) {
      Reopen();  // it asks for the space anew
      if (!Write(ChunkId(chunk++), 0, Pattern(100, 90)).ok()) break;
    }
    const Status prepared = store_->PrepareDelete(ChunkId(90), Epoch{99}, nullptr);
    return prepared.ok() ? "" : prepared.ToString();
  }

  using Story = std::string (StorePowerTest::*)(uint64_t seed);
  std::string Tell(Story story, SyncPoint broken, uint64_t seed) {
    Begin(broken);
    return HasFatalFailure() ? "" : (this->*story)(seed);
  }

  std::unique_ptr<ForgetfulDisk> disk_;
  PowerEnv power_env_;
  std::unique_ptr<ChunkStore> before_;
  int cuts_ = 0;
  uint64_t boots_ = 0;
};

class StorePowerCanaries : public StorePowerTest {
 protected:
  static constexpr std::array kStories = {
      &StorePowerCanaries::Flushed, &StorePowerCanaries::ReadBack, &StorePowerCanaries::SmallFiles,
      &StorePowerCanaries::Removed, &StorePowerCanaries::Moved, &StorePowerCanaries::Copied,
      &StorePowerCanaries::Floor, &StorePowerCanaries::ClosedFull, &StorePowerCanaries::Torn,
      &StorePowerCanaries::Defragmented};
  // The later rules have their canaries in sharing_test.cc.
  static constexpr std::array<std::pair<StoreRule, Story>, static_cast<size_t>(StoreRule::kSharedBlocksAreKept) - 1> kRules = {{
      {StoreRule::kTornTailIsCut, &StorePowerCanaries::Torn},
      {StoreRule::kPowerLossIsTold, &StorePowerCanaries::SmallFiles},
      {StoreRule::kCheckpointBeforeSpace, &StorePowerCanaries::Moved},
      {StoreRule::kReadersBeforeSpace, &StorePowerCanaries::MovedUnderAReader},
      {StoreRule::kVerifyBeforeMerge, &StorePowerCanaries::Merged},
      {StoreRule::kReserveIsKept, &StorePowerCanaries::Filled},
  }};
  static constexpr std::array<std::pair<SyncPoint, Story>, 12> kCanaries = {{
      {SyncPoint::kDirectoryName, &StorePowerCanaries::Flushed},
      {SyncPoint::kSmallFile, &StorePowerCanaries::SmallFiles},
      {SyncPoint::kSmallFileName, &StorePowerCanaries::SmallFiles},
      {SyncPoint::kSegmentName, &StorePowerCanaries::Flushed},
      {SyncPoint::kRecords, &StorePowerCanaries::Flushed},
      {SyncPoint::kSegmentEnd, &StorePowerCanaries::Flushed},
      {SyncPoint::kBeforeIndex, &StorePowerCanaries::Moved},
      {SyncPoint::kShadow, &StorePowerCanaries::Copied},
      {SyncPoint::kEpochFloor, &StorePowerCanaries::Floor},
      {SyncPoint::kClose, &StorePowerCanaries::ClosedFull},
      {SyncPoint::kRecordsReadBack, &StorePowerCanaries::ReadBack},
      {SyncPoint::kSegmentsRemoved, &StorePowerCanaries::Removed},
  }};
};

TEST_F(StorePowerCanaries, ALossOfPowerTakesNothingThatWasFlushedNoMatterWhatElseIsLeft) {
  for (const Story story : kStories) {
    for (uint64_t seed = 0; seed < kSeeds; ++seed) EXPECT_EQ(Tell(story, SyncPoint::kCount, seed), "") << "seed " << seed;
  }
}

TEST_F(StorePowerCanaries, EachSyncThatIsLeftOutIsMissed) {
  for (size_t number = 0; number < static_cast<size_t>(SyncPoint::kCount); ++number) {
    const auto point = static_cast<SyncPoint>(number);
    const auto canary = std::find_if(kCanaries.begin(), kCanaries.end(), [&](const auto& one) { return one.first == point; });
    ASSERT_NE(canary, kCanaries.end()) << "sync point " << number << " has no story that shows what it is for";
    std::string wrong;
    for (uint64_t seed = 0; seed < kCanarySeeds && wrong.empty(); ++seed) {
      wrong = Tell(canary->second, point, seed);
      EXPECT_TRUE(power_env_.seen.contains(point)) << "its story does not get to sync point " << number;
    }
    EXPECT_NE(wrong, "") << "nothing misses sync point " << number;
  }
}

TEST_F(StorePowerCanaries, EachRuleThatIsBrokenIsMissed) {
  for (const auto& [rule, story] : kRules) {
    ASSERT_TRUE(story != nullptr) << "a rule has no story that shows what it is for";
    SCOPED_TRACE(static_cast<int>(rule));
    base_options_.rules = {};
    EXPECT_EQ(Tell(story, SyncPoint::kCount, 0), "");
    base_options_.rules = {rule};
    std::string wrong;
    for (uint64_t seed = 0; seed < kCanarySeeds && wrong.empty(); ++seed) wrong = Tell(story, SyncPoint::kCount, seed);
    EXPECT_NE(wrong, "");
  }
}

}  // namespace
}  // namespace cairn::chunkserver
