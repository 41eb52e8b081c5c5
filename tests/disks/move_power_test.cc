// The power is cut before and after each write and sync of a move between two real stores.
#include "chunkserver/disks/disk_set.h"
#include "tests/power/forgetful_disk.h"
#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

constexpr ChunkId kMoved{7};

class SteppingEnv final : public SystemStoreEnv {
 public:
  Uuid BootId() const override { return boot; }
  ssize_t Pwritev(int fd, const iovec* parts, int count, int64_t offset) override {
    if (step) step();
    return SystemStoreEnv::Pwritev(fd, parts, count, offset);
  }
  int SyncFile(int fd, SyncPoint point) override {
    if (step) step();
    return skips_syncs ? 0 : SystemStoreEnv::SyncFile(fd, point);
  }

  Uuid boot{1, 1};
  bool skips_syncs = false;
  static inline thread_local std::function<void()> step;
};

class MovePowerTest : public StoreFixture {
 protected:
  std::unique_ptr<DiskSet> OpenBoth(const std::string& top) {
    std::vector<Disk> disks;
    for (const char* tag : {"hdd", "ssd"}) {
      StoreOptions options = Options();
      options.directory = top + "/" + tag;
      options.env = &stepping_;
      auto store = ChunkStore::Open(options);
      CAIRN_CHECK(store.ok(), store.status().ToString());
      disks.push_back({.path = options.directory, .storage_class = tag});
      disks.back().store = *std::move(store);
    }
    return *DiskSet::Make(std::move(disks));
  }

  // Returns the directories that the cuts left.
  std::vector<std::string> MoveUnderCuts(bool skips_syncs) {
    directory_ = root_ + "/live/hdd";
    OpenStore();
    EXPECT_TRUE(Write(kMoved, 0, bytes_).ok());
    EXPECT_TRUE(store_->Seal(kMoved, Info(kMoved).accepted, &sealed_).ok());
    EXPECT_TRUE(store_->Flush().ok());
    store_.reset();
    power::ForgetfulDisk disk(root_ + "/live");
    const auto disks = OpenBoth(disk.directory());
    disks->MasterAnswered();
    std::vector<std::string> cuts;
    stepping_.skips_syncs = skips_syncs;
    SteppingEnv::step = [&] {
      for (const uint64_t seed : {size_t{0}, size_t{1}, cuts.size() + 2, cuts.size() + 3}) {
        cuts.push_back(root_ + "/cut" + std::to_string(cuts.size()));
        disk.Cut(cuts.back(), seed);
      }
    };
    RateLimiter unlimited(0, SystemClock::Get());
    const Status moved = disks->MoveToClass(kMoved, "ssd", &unlimited);
    EXPECT_TRUE(moved.ok()) << moved.ToString();
    stepping_.skips_syncs = false;
    EXPECT_TRUE(disks->StoreAt(0)->Flush().ok());
    std::exchange(SteppingEnv::step, nullptr)();
    return cuts;
  }

  bool Survives(const std::string& cut) {
    stepping_.boot = {2, 2};
    const auto disks = OpenBoth(cut);
    disks->MasterAnswered();
    disks->EraseSuperseded(10);
    const auto read =
        disks->Read({kMoved, sealed_.accepted, true, 0, static_cast<uint32_t>(bytes_.size())}, true);
    return read.ok() && std::ranges::equal(read->data.bytes, bytes_);
  }

  SteppingEnv stepping_;
  const Bytes bytes_ = Pattern(192 << 10, 1);
  replication::ReplicaInfo sealed_;
};

TEST_F(MovePowerTest, NoCutLosesTheReplica) {
  const std::vector<std::string> cuts = MoveUnderCuts(false);
  EXPECT_GE(cuts.size(), 24U);
  for (const std::string& cut : cuts) EXPECT_TRUE(Survives(cut)) << cut;
}

TEST_F(MovePowerTest, WithoutTheSyncOfTheCopyOneDoes) {
  const std::vector<std::string> cuts = MoveUnderCuts(true);
  EXPECT_FALSE(
      std::all_of(cuts.rbegin(), cuts.rend(), [this](const std::string& cut) { return Survives(cut); }));
}

}  // namespace
}  // namespace cairn::chunkserver
