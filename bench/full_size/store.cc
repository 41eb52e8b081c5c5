// What one disk's start and background passes cost: the real chunk store, whose large payloads are holes.
//
//   full_size_store --size REPLICAS [--check]
//
// As on a disk of the reference cluster, one replica in 14 has 64 MiB. `reads` counts read calls, cached or
// not. --check fails if there are too many.
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <nlohmann/json.hpp>

#include "chunkserver/disks/disk_set.h"
#include "chunkserver/disks/scrubber.h"
#include "chunkserver/store/store_env.h"
#include "common/check.h"
#include "common/checksum.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kReferenceReplicas = 2'700'000;
constexpr uint64_t kReplicasPerFullOne = 14;
constexpr uint64_t kFullPieces = 64;
constexpr uint32_t kPieceBytes = 1u << 20;

void Require(const Status& status) { CAIRN_CHECK(status.ok(), status.ToString()); }

// A 16 TB disk on which each whole piece consists of zeros.
class ThinDisk final : public SystemStoreEnv {
 public:
  uint64_t SteadySeconds() const override { return now_s; }
  Result<FileSystemSpace> Space(const std::string&) const override {
    return FileSystemSpace{16'000'000'000'000, 3'500'000'000'000};
  }
  int SyncFile(int, SyncPoint) override { return 0; }
  ssize_t Pread(int fd, void* to, size_t bytes, int64_t offset) override {
    if (bytes != kPieceBytes) return SystemStoreEnv::Pread(fd, to, bytes, offset);
    std::memset(to, 0, bytes);
    return SystemStoreEnv::Pread(fd, to, 1, offset) == 1 ? static_cast<ssize_t>(bytes)
                                                         : -1;  // so that it counts
  }
  // Short writes: the store calls again for the rest.
  ssize_t Pwritev(int fd, const iovec* parts, int count, int64_t offset) override {
    const iovec* piece = std::ranges::find(parts, parts + count, kPieceBytes, &iovec::iov_len);
    if (piece != parts) return SystemStoreEnv::Pwritev(fd, parts, static_cast<int>(piece - parts), offset);
    return ftruncate(fd, offset + kPieceBytes) == 0 ? ssize_t{kPieceBytes} : -1;
  }

  std::atomic<uint64_t> now_s{1000};
};

uint64_t ProcessCounter(const std::string& file, const std::string& name) {
  std::ifstream in("/proc/self/" + file);
  for (std::string word; in >> word;) {
    if (uint64_t value = 0; word == name && in >> value) return value;
  }
  return 0;
}

class Rig {
 public:
  Rig(std::string directory, uint64_t replicas) : directory_(std::move(directory)), replicas_(replicas) {}

  [[noreturn]] void FillAndCrash() {
    const Disk disk = Open("full");
    const std::vector<std::byte> zeros(kPieceBytes);
    for (uint64_t id = 1; id <= replicas_; ++id) {
      const bool full = id % kReplicasPerFullOne == 0;
      const auto data = std::span(zeros).first(full ? kPieceBytes : kBlockBytes);
      replication::ReplicaInfo info;
      for (uint64_t piece = 0; piece < (full ? kFullPieces : 1); ++piece)
        Require(disk.store->Mutate(WriteOf(ChunkId{id}, piece, data), data, &info));
      Require(disk.store->Seal(ChunkId{id}, info.accepted, &info));
    }
    _exit(0);
  }

  // False: some work read more than it should.
  bool Run() {
    const uint64_t full = replicas_ / kReplicasPerFullOne;
    Start(" after a crash", UINT64_MAX);  // how much it replays depends on the moment
    Measure("first defragmenting pass", 20 * full + 100, [&] { Defragment(); });
    Start("", 150);
    Measure("defragmenting pass", replicas_ / 20 + 30, [&] { Defragment(); });
    Measure("list for the master", replicas_ / 25 + 10, [&] {
      for (uint64_t after = 0; after < replicas_; after += 2000)
        Require(disks_->List(ChunkId{after}, 2000).status());
    });
    Measure("idle minute", 30, [&] {
      for (int i = 0; i < 30; ++i) Require(store().FindLostReplicas().status());
      for (int i = 0; i < 12; ++i) Require(store().Reclaim().status());
    });
    Measure("scrub", (replicas_ + full * kFullPieces) * 3 / 2, [&] {
      Scrubber scrubber(disks_.get(), SystemClock::Get(), [](auto&&...) {}, {.rate_bytes_per_second = 0});
      const ScrubResult result = scrubber.ScrubOnce();
      CAIRN_CHECK(result.chunks == replicas_ && result.bad_blocks == 0);
    });
    return within_bounds_;
  }

 private:
  static wire::MutateRequest WriteOf(ChunkId chunk, uint64_t piece, std::span<const std::byte> zeros) {
    wire::MutateRequest request;
    request.mutation.chunk = chunk;
    request.mutation.epoch = Epoch{1};
    request.mutation.seq = piece + 1;
    if (piece == 0) request.mutation.begin = Stamp{};
    request.mutation.kind = replication::MutationKind::kWrite;
    request.mutation.offset = piece * kPieceBytes;
    request.mutation.length = zeros.size();
    for (uint64_t at = 0; at < zeros.size(); at += kBlockBytes)
      request.checksums.push_back(BlockChecksum(chunk, (request.mutation.offset + at) / kBlockBytes, {}));
    return request;
  }

  Disk Open(const std::string& name) {
    auto opened = ChunkStore::Open({.directory = directory_ + "/" + name, .direct_bytes = 0, .env = &env_});
    Require(opened.status());
    return {.path = name, .store = *std::move(opened)};
  }

  ChunkStore& store() { return *disks_->stores().front(); }

  void Start(const std::string& when, uint64_t most_opening_reads) {
    disks_.reset();
    std::vector<Disk> disks;
    Measure("open" + when, most_opening_reads, [&] { disks.push_back(Open("full")); });
    disks.push_back(Open("empty"));  // a single disk would not be listed; the first is listed by this thread
    Measure("load" + when, replicas_ / 50 + 10, [&] { disks_ = *DiskSet::Make(std::move(disks)); });
  }

  void Defragment() {
    env_.now_s += 60;
    while (*store().Defragment()) {
    }
  }

  void Measure(const std::string& work, uint64_t most_reads, const std::function<void()>& run) {
    // Of this thread alone, since RocksDB compacts whenever it likes.
    const std::string io = "task/" + std::to_string(gettid()) + "/io";
    const uint64_t reads_before = ProcessCounter(io, "syscr:");
    const std::clock_t began = std::clock();
    run();
    const double cpu_s = static_cast<double>(std::clock() - began) / CLOCKS_PER_SEC;
    const uint64_t reads = ProcessCounter(io, "syscr:") - reads_before;
    within_bounds_ = within_bounds_ && reads <= most_reads;
    std::cout << nlohmann::ordered_json{{"work", work},
                                        {"size", replicas_},
                                        {"reference_size", kReferenceReplicas},
                                        {"cpu_s", cpu_s},
                                        {"memory_mib", ProcessCounter("status", "VmRSS:") / 1024},
                                        {"reads", reads}}
              << std::endl;
  }

  const std::string directory_;
  const uint64_t replicas_;
  ThinDisk env_;
  std::unique_ptr<DiskSet> disks_;
  bool within_bounds_ = true;
};

int Main(const std::vector<std::string>& words) {
  const bool check = words.size() == 3 && words[2] == "--check";
  const bool sized = (words.size() == 2 || check) && words[0] == "--size";
  const uint64_t replicas = sized ? std::strtoull(words[1].c_str(), nullptr, 10) : 0;
  if (replicas == 0) {
    std::cerr << "usage: full_size_store --size REPLICAS [--check]\n";
    return 2;
  }
  std::string directory = std::filesystem::temp_directory_path() / "cairn-full-size-XXXXXX";
  CAIRN_CHECK(mkdtemp(directory.data()) != nullptr);
  if (fork() == 0) Rig(directory, replicas).FillAndCrash();
  int filled = 0;
  const bool passed = wait(&filled) > 0 && filled == 0 && (Rig(directory, replicas).Run() || !check);
  std::filesystem::remove_all(directory);
  return passed ? 0 : 1;
}

}  // namespace
}  // namespace cairn::chunkserver

int main(int argc, char** argv) { return cairn::chunkserver::Main({argv + 1, argv + argc}); }
