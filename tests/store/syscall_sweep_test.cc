// Each system call of a store's life fails in turn, and every synced chunk can then be read.
#include <sched.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <iostream>
#include <map>

#include "common/log.h"
#include "tests/store/store_fixture.h"
#include "tests/store/syscall_faults.h"

namespace cairn::chunkserver {
namespace {

class SyscallSweep : public StoreFixture, public testing::WithParamInterface<int> {
 protected:
  void SetUp() override {
    static SyscallFaults* const faults = SyscallFaults::Install("/swept");
    faults_ = faults;
    if (faults_ == nullptr) GTEST_SKIP() << "needs seccomp with user notification";
    // Thousands of runs, whose syncs prove nothing here.
    if (std::string in_memory = "/dev/shm/cairn_store_XXXXXX"; mkdtemp(in_memory.data()) != nullptr) {
      std::filesystem::remove(root_);
      root_ = in_memory;
    }
    directory_ = root_ + "/swept";
    base_options_ = {.segment_bytes = 64 << 10, .direct_bytes = 32 << 10, .reserve_bytes = 256 << 10};
    SetLogLevel("error");
  }

  void Store(uint64_t number, size_t bytes) {
    const Bytes data = Pattern(bytes, number);
    if (Write(ChunkId(number), 0, data).ok() && store_->Flush().ok()) synced_[ChunkId(number)] = data;
  }

  void Remove(uint64_t number) {
    synced_.erase(ChunkId(number));
    (void)Erase(ChunkId(number));
  }

  // As a crash leaves it: records behind the checkpoint, and so many tables that the next one starts a
  // compaction.
  std::string UsedDisk() {
    for (const uint64_t first : {1, 3, 5}) {
      Reopen();
      Store(first, 3000);
      Store(first + 1, 50'000);
    }
    Reopen();
    Store(7, 30'000);
    Remove(6);
    std::string copy = CopyDirectory();
    store_.reset();
    return copy;
  }

  // As repair does; with a lender, as the fork of a snapshot's chunk.
  Status Copy(ChunkId chunk, const Bytes& data, const SyncPlan& plan) {
    const Stamp base{epoch_, 1};
    CAIRN_RETURN_IF_ERROR(store_->SyncStart(chunk, epoch_, base, data.size()));
    CAIRN_RETURN_IF_ERROR(store_->SyncPrepare(chunk, plan));
    if (!plan.lender) CAIRN_RETURN_IF_ERROR(store_->SyncWrite(chunk, 0, data, ChecksumRange(chunk, 0, data)));
    replication::ReplicaInfo info;
    CAIRN_RETURN_IF_ERROR(store_->SyncFinish(chunk, base, &info));
    synced_[chunk] = data;
    return Status::Ok();
  }

  // Any step may fail.
  void Work() {
    const ChunkId first(1);
    (void)ReadAll(ChunkId(2));
    (void)store_->MapLocally({.chunk = first, .want = {epoch_, 1}});
    (void)Write(ChunkId(5), 0, Pattern(100, 5));  // merges into a block the bytes that it has
    Store(8, 40'000);
    (void)Copy(ChunkId(9), Pattern(8192, 9), {});
    (void)Copy(ChunkId(10), synced_.at(first),
               {.lineage = {.family = first}, .lender = first, .lender_stamp = {epoch_, 1}});
    Remove(2);
    Remove(4);
    (void)store_->Reclaim();
    (void)store_->FindLostReplicas();
    (void)store_->SetEpochFloor(Epoch(2));
    (void)store_->SetScrubRecord({.chunks = 1});
    Store(11, 100);
    store_->Probe();
  }

  void ExpectSyncedChunks() {
    ASSERT_NE(store_, nullptr);
    EXPECT_EQ(store_->failed(), store_->read_only()) << store_->failure().ToString();
    for (const auto& [chunk, data] : synced_) {
      const Result<Bytes> read = ReadAll(chunk);
      EXPECT_TRUE(read.ok() && *read == data) << ToString(chunk) << ": " << read.status().ToString();
      EXPECT_FALSE(Info(chunk).corrupt) << ToString(chunk);
    }
  }

  // Returns the name of the call that failed.
  std::string Live(int number, const std::function<void()>& steps) {
    faults_->Arm(number, GetParam());
    if (auto opened = TryOpen(); opened.ok()) {
      store_ = *std::move(opened);
      steps();
    }
    if (faults_->struck().empty()) store_.reset();
    faults_->StopCounting();
    std::string call = faults_->struck();
    SCOPED_TRACE(testing::Message() << "call " << number << ", " << call);
    // After a failed sync the kernel may have dropped the pages, whatever the errno.
    const bool harmless = GetParam() != EROFS && call != "fsync" && call != "fdatasync";
    if (store_) ExpectSyncedChunks();
    if (store_ && harmless) ExpectWritable();
    if (GetParam() == EROFS && !synced_.empty()) {
      Reopen();
      ExpectSyncedChunks();
    }
    store_.reset();
    faults_->Disarm();
    OpenStore();
    ExpectSyncedChunks();
    if (store_ && harmless) ExpectWritable();
    store_.reset();
    return call;
  }

  void ExpectWritable() {
    const uint64_t number = ++last_probe_;
    Store(number, 100);
    EXPECT_TRUE(synced_.contains(ChunkId(number))) << store_->failure().ToString();
  }

  // `image`: what the directory holds before each run; empty: nothing.
  std::map<std::string, int> Sweep(const std::string& image, const std::function<void()>& steps) {
    const std::map<ChunkId, Bytes> in_image = synced_;
    std::map<std::string, int> calls;
    for (int number = 1; !HasFailure(); ++number) {
      std::filesystem::remove_all(directory_);
      if (!image.empty()) std::filesystem::copy(image, directory_, std::filesystem::copy_options::recursive);
      synced_ = in_image;
      const std::string call = Live(number, steps);
      if (call.empty()) break;
      ++calls[call];
    }
    for (const auto& [call, count] : calls) std::cout << call << " " << count << "; ";
    std::cout << "\n";
    return calls;
  }

  SyscallFaults* faults_ = nullptr;
  std::map<ChunkId, Bytes> synced_;
  uint64_t last_probe_ = 100;
};

TEST_P(SyscallSweep, AUsedDiskKeepsItsSyncedChunks) {
  const auto calls = Sweep(UsedDisk(), [this] { Work(); });
  for (const char* call : {"openat", "getdents64", "pread64", "pwritev", "write", "fdatasync", "fsync"})
    EXPECT_TRUE(HasFailure() || calls.contains(call)) << call;
  EXPECT_TRUE(HasFailure() || synced_.contains(ChunkId(10))) << "the fork fails even without a fault";
}

TEST_P(SyscallSweep, ANewDiskCanBeUsedAfterwards) {
  EXPECT_FALSE(Sweep("", [this] { Store(1, 3000); }).empty());
}

INSTANTIATE_TEST_SUITE_P(Errors, SyscallSweep, testing::Values(EMFILE, ENOMEM, EROFS),
                         [](const auto& each) { return strerrorname_np(each.param); });

}  // namespace
}  // namespace cairn::chunkserver

// RocksDB rests for a second after each failed flush or compaction, and closing waits for that.
extern "C" int usleep(useconds_t) { return sched_yield(); }  // NOLINT
