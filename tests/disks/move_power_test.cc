// The power is cut before and after each write and sync of a move between two real stores.
#include <future>
#include <random>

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
    const Status moved = disks->MoveToClass(std::span(&kMoved, 1), 0, "ssd", {&unlimited}).front();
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

// At random steps of the move a writer changes the replica. With odd seeds that shares blocks with an elder.
class MoveUnderWriterTest : public MovePowerTest {
 protected:
  static constexpr ChunkId kElder{6};

  void Prepare(uint64_t seed) {
    disks_.reset();
    random_.seed(seed);
    directory_ = root_ + "/" + std::to_string(seed) + "/hdd";
    OpenStore();
    stamp_ = {epoch_, 1};
    versions_ = {{}, bytes_};
    ASSERT_TRUE(Write(seed % 2 == 1 ? kElder : kMoved, 0, bytes_).ok());
    if (seed % 2 == 1) {
      ASSERT_TRUE(store_->SyncStart(kMoved, epoch_, stamp_, bytes_.size()).ok());
      ASSERT_TRUE(store_->SyncPrepare(kMoved, {{.family = kElder}, kElder, stamp_}).ok());
      ASSERT_TRUE(store_->SyncInstall(kMoved, stamp_).ok());
    }
    store_.reset();
    power_.emplace(root_ + "/" + std::to_string(seed));
    disks_ = OpenBoth(power_->directory());
    ASSERT_EQ(Move(kElder).ok(), seed % 2 == 1);
  }
  Status Move(ChunkId chunk) {
    RateLimiter unlimited(0, SystemClock::Get());
    return disks_->Relocate(chunk, 0, {&unlimited, [](uint32_t) { return true; }});
  }
  // Writes new bytes or the elder's, zeroes or truncates.
  std::pair<wire::MutateRequest, Bytes> NextChange() {
    using replication::MutationKind;
    wire::MutateRequest request;
    replication::Mutation& change = request.mutation;
    change = {.chunk = kMoved, .offset = random_() % 150'000, .length = 1 + random_() % 40'000};
    if (random_() % 8 == 0)
      change.begin = std::exchange(stamp_, Stamp{Epoch(stamp_.epoch.value() + 1), stamp_.seq});
    change.epoch = stamp_.epoch;
    change.seq = ++stamp_.seq;
    Bytes next = versions_.back();
    Bytes data;
    const uint64_t kind = random_() % 5;
    if (kind == 0) {
      change.kind = MutationKind::kTruncate;
      change.length = 0;
      next.resize(change.offset);
    } else if (kind == 1) {
      change.kind = MutationKind::kZero;
    } else {
      data = Pattern(change.length, random_());
      if (kind != 2) std::copy_n(&bytes_[change.offset], change.length, data.begin());
      next.resize(std::max(next.size(), change.offset + change.length));
    }
    for (uint64_t i = 0; i < change.length && change.offset + i < next.size(); ++i)
      next[change.offset + i] = data.empty() ? std::byte{0} : data[i];
    versions_.push_back(next);
    request.checksums = ChecksumRange(kMoved, change.offset, data);
    return {request, data};
  }
  // `unseen`: the changes bypass the DiskSet, so that the move does not hear of them.
  void MoveUnderWriter(const std::function<void()>& at_step, bool unseen = false) {
    std::future<void> writer;
    const auto is_held = [&] {
      return writer.wait_for(std::chrono::milliseconds(5)) != std::future_status::ready;
    };
    SteppingEnv::step = [&] {
      if (disks_->Locate(kMoved) != 0) return;
      const bool held = writer.valid() && is_held();
      at_step();
      if (held || random_() % 3 == 0 || (unseen && stamp_.seq > 3)) return;
      writer = std::async(std::launch::async, [this, unseen, change = NextChange()] {
        replication::ReplicaInfo info;
        const auto& [request, data] = change;
        EXPECT_TRUE(
            (unseen ? disks_->StoreAt(0)->Mutate(request, data, &info) : disks_->Mutate(request, data, &info))
                .ok());
      });
      is_held();
    };
    const Status moved = Move(kMoved);
    SteppingEnv::step = nullptr;
    EXPECT_TRUE(moved.ok()) << moved.ToString();
  }
  // Whether a copy there has the bytes of its stamp.
  bool IsTrue(const ChunkStore& store) const {
    replication::ReplicaInfo info;
    if (store.Query(kMoved, &info).code() == StatusCode::kUnknownChunk || info.accepted == Stamp{})
      return true;
    const auto read = store.Read({kMoved, info.accepted, true, 0, 1 << 20}, true);
    return read.ok() && std::ranges::equal(read->data.bytes, versions_.at(info.accepted.seq));
  }
  static replication::ReplicaInfo Served(const DiskSet& disks) {
    replication::ReplicaInfo info;
    EXPECT_TRUE(disks.Query(kMoved, &info).ok());
    return info;
  }

  std::mt19937_64 random_;
  Stamp stamp_;
  std::vector<Bytes> versions_;  // by seq
  std::optional<power::ForgetfulDisk> power_;
  std::unique_ptr<DiskSet> disks_;
};

TEST_F(MoveUnderWriterTest, TheMoveEndsWithEveryChange) {
  for (uint64_t seed = 0; seed < 60; ++seed) {
    Prepare(seed);
    MoveUnderWriter([] {});
    EXPECT_EQ(Served(*disks_).accepted, stamp_) << seed;
    EXPECT_TRUE(IsTrue(*disks_->StoreAt(1))) << seed;
  }
}

TEST_F(MoveUnderWriterTest, WithoutTheListOfChangedBlocksItLosesSome) {
  bool lost = false;
  for (uint64_t seed = 0; seed < 20 && !lost; seed += 2) {
    Prepare(seed);
    MoveUnderWriter([] {}, /*unseen=*/true);
    lost = !IsTrue(*disks_->StoreAt(1));
  }
  EXPECT_TRUE(lost);
}

TEST_F(MoveUnderWriterTest, NoCutLosesASyncedWriteOrLeavesAStampOnOtherBytes) {
  Prepare(1);
  std::map<std::string, Stamp> cuts;
  const auto cut = [&] {
    EXPECT_TRUE(disks_->FlushAndWait(std::span(&kMoved, 1)).front().ok());
    for (const uint64_t seed : {size_t{0}, size_t{1}, cuts.size() + 2}) {
      const std::string directory = root_ + "/cut" + std::to_string(cuts.size());
      cuts[directory] = Served(*disks_).durable;
      power_->Cut(directory, seed);
    }
  };
  MoveUnderWriter(cut);
  cut();
  EXPECT_GT(stamp_.seq, 2U);
  stepping_.boot = {2, 2};
  for (const auto& [directory, synced] : cuts) {
    const auto disks = OpenBoth(directory);
    EXPECT_GE(Served(*disks).accepted, synced) << directory;
    for (const StorePtr& store : disks->stores()) EXPECT_TRUE(IsTrue(*store)) << directory;
  }
}

}  // namespace
}  // namespace cairn::chunkserver
