#include "cli/bench/workloads.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <functional>
#include <future>
#include <random>
#include <span>
#include <utility>
#include <vector>

#include "cli/core/context.h"
#include "client/replicas/replicas.h"

namespace cairn::cli {
namespace {

constexpr size_t kBenchBlockBytes = 1 << 20;
constexpr size_t kBenchSmallBytes = 4 << 10;
constexpr size_t kBenchSampleBytes = 4 << 20;
constexpr size_t kLeastSamples = 2;

class Stopwatch {
 public:
  double seconds() const {
    return std::chrono::duration<double>(std::chrono::steady_clock::now() - began_).count();
  }

 private:
  std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
};

// Does not compress.
std::span<const std::byte> BenchBlock() {
  static const std::vector<uint64_t> block = [] {
    std::vector<uint64_t> words(kBenchBlockBytes / sizeof(uint64_t));
    std::ranges::generate(words, std::mt19937_64(std::random_device()()));
    return words;
  }();
  return std::as_bytes(std::span(block));
}

Status UnlessInterrupted() {
  return Interrupted() ? Status(StatusCode::kInterrupted, "interrupted") : Status::Ok();
}

// Calls `step` with ascending offsets until `bytes` are done or the time is up. Returns how many were.
Result<uint64_t> InBlocks(uint64_t bytes, double seconds,
                          const std::function<Status(uint64_t, std::span<const std::byte>)>& step) {
  uint64_t done = 0;
  for (const Stopwatch watch; done == 0 || (done < bytes && watch.seconds() < seconds);) {
    CAIRN_RETURN_IF_ERROR(UnlessInterrupted());
    const auto block = BenchBlock().first(std::min<uint64_t>(kBenchBlockBytes, bytes - done));
    CAIRN_RETURN_IF_ERROR(step(done, block));
    done += block.size();
  }
  return done;
}

// One file of a workload.
struct BenchFile {
  // Large files are synced, so that the disks count.
  Result<uint64_t> Write(uint64_t bytes, double seconds) const {
    CAIRN_ASSIGN_OR_RETURN(
        const client::Created file,
        place.writer.Create(place.caller, place.directory, name, {.mode = 0600}, {.write = true}));
    auto done = InBlocks(bytes, seconds, [&](uint64_t offset, auto block) {
      return place.writer.Write(file.handle, offset, block).status();
    });
    const Status synced =
        done.ok() && bytes > kBenchSmallBytes ? place.writer.Fsync(file.handle, false) : done.status();
    const Status closed = place.writer.Close(file.handle);
    CAIRN_RETURN_IF_ERROR(synced);
    CAIRN_RETURN_IF_ERROR(closed);
    return done;
  }

  Result<uint64_t> Read(double seconds, std::vector<client::ChunkLocation>* chunks = nullptr) const {
    CAIRN_ASSIGN_OR_RETURN(const client::Entry file, Find());
    CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, place.reader.Open(place.caller, file.attr.inode, {}));
    std::vector<std::byte> buffer;
    auto done =
        InBlocks(std::max<uint64_t>(file.attr.size, 1), seconds, [&](uint64_t offset, auto block) -> Status {
          buffer.resize(block.size());
          CAIRN_ASSIGN_OR_RETURN(const size_t read, place.reader.Read(handle, offset, buffer));
          if (read == block.size() && std::memcmp(buffer.data(), block.data(), read) == 0)
            return Status::Ok();
          return {StatusCode::kCorrupt, "a test file differs from what was written"};
        });
    if (chunks != nullptr) {
      if (auto located = place.reader.replicas()->Locate(handle); located.ok()) *chunks = *std::move(located);
    }
    CAIRN_RETURN_IF_ERROR(place.reader.Close(handle));
    return done;
  }

  Result<client::Entry> Find() const { return place.reader.Lookup(place.caller, place.directory, name); }

  Status Remove() const {
    CAIRN_ASSIGN_OR_RETURN(const client::Entry file, Find());
    CAIRN_RETURN_IF_ERROR(place.reader.Unlink(place.caller, place.directory, name));
    if (place.has_trash) (void)place.reader.PurgeTrash(place.caller, {file.attr.inode});
    return Status::Ok();
  }

  const BenchPlace& place;
  std::string name;
};

// What all threads return together, per second.
Result<double> RateOfThreads(size_t threads, const std::function<Result<uint64_t>(size_t)>& work) {
  const Stopwatch watch;
  std::vector<std::future<Result<uint64_t>>> running(threads);
  for (size_t i = 0; i < threads; ++i) {
    running[i] = std::async(std::launch::async, [&work, i] {
      const client::InterruptScope interruptible(Interrupted);
      return work(i);
    });
  }
  uint64_t total = 0;
  for (auto& thread : running) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t done, thread.get());
    total += done;
  }
  return static_cast<double>(total) / watch.seconds();
}

double MedianSpeed(std::vector<BenchSpeeds> all, double BenchSpeeds::* kind) {
  std::ranges::sort(all, {}, kind);
  return all[all.size() / 2].*kind;
}

}  // namespace

Result<BenchSpeeds> BenchStreams(const BenchPlace& place, size_t streams, double seconds) {
  const auto file = [&](size_t i) { return BenchFile{place, fmt::format("stream-{}", i)}; };
  BenchSpeeds speeds;
  CAIRN_ASSIGN_OR_RETURN(speeds.write, RateOfThreads(streams, [&](size_t i) {
                           return file(i).Write(place.most_bytes / streams, seconds / 2);
                         }));
  CAIRN_ASSIGN_OR_RETURN(speeds.read,
                         RateOfThreads(streams, [&](size_t i) { return file(i).Read(seconds / 2); }));
  for (size_t i = 0; i < streams; ++i) CAIRN_RETURN_IF_ERROR(file(i).Remove());
  return speeds;
}

Result<BenchSpeeds> BenchSmallFiles(const BenchPlace& place, size_t threads, double seconds) {
  std::vector<uint64_t> counts(
      threads,
      std::max<uint64_t>(1, std::min(place.most_files, place.most_bytes / kBenchSmallBytes) / threads));
  // Later passes cover the files that the first one made.
  const auto pass = [&](double limit_seconds, const std::function<Status(const BenchFile&)>& step) {
    return RateOfThreads(threads, [&](size_t i) -> Result<uint64_t> {
      uint64_t done = 0;
      for (const Stopwatch watch; done < counts[i] && watch.seconds() < limit_seconds; ++done)
        CAIRN_RETURN_IF_ERROR(step({place, fmt::format("small-{}-{}", i, done)}));
      return counts[i] = done;
    });
  };
  BenchSpeeds speeds;
  CAIRN_ASSIGN_OR_RETURN(speeds.write, pass(seconds / 3, [](const BenchFile& file) {
                           return file.Write(kBenchSmallBytes, 0).status();
                         }));
  CAIRN_RETURN_IF_ERROR(place.writer.SyncAll());
  CAIRN_ASSIGN_OR_RETURN(speeds.read,
                         pass(HUGE_VAL, [](const BenchFile& file) { return file.Read(0).status(); }));
  CAIRN_ASSIGN_OR_RETURN(speeds.remove, pass(HUGE_VAL, &BenchFile::Remove));
  return speeds;
}

Result<std::map<ServerId, ServerSpeeds>> BenchServers(const BenchPlace& place, double seconds) {
  std::map<ServerId, std::vector<BenchSpeeds>> samples;
  const BenchFile file{place, "sample"};
  // Deleted data takes seconds to give its space back.
  uint64_t left = place.most_bytes / kBenchSampleBytes;
  for (const Stopwatch watch; left > 0 && watch.seconds() < seconds; --left) {
    BenchSpeeds speeds;
    std::vector<client::ChunkLocation> chunks;
    CAIRN_ASSIGN_OR_RETURN(speeds.write,
                           RateOfThreads(1, [&](size_t) { return file.Write(kBenchSampleBytes, HUGE_VAL); }));
    CAIRN_RETURN_IF_ERROR(file.Find().status());  // the recall of the write lease is no part of the read
    CAIRN_ASSIGN_OR_RETURN(speeds.read,
                           RateOfThreads(1, [&](size_t) { return file.Read(HUGE_VAL, &chunks); }));
    CAIRN_RETURN_IF_ERROR(file.Remove());
    if (chunks.size() == 1 && chunks[0].replicas.size() == 1)
      samples[chunks[0].replicas[0].server].push_back(speeds);
  }
  std::map<ServerId, ServerSpeeds> servers;
  for (const auto& [server, all] : samples)
    servers[server] = {
        .median = {MedianSpeed(all, &BenchSpeeds::write), MedianSpeed(all, &BenchSpeeds::read)},
        .samples = all.size()};
  MarkOutliers(servers);
  return servers;
}

void MarkOutliers(std::map<ServerId, ServerSpeeds>& servers) {
  std::vector<BenchSpeeds> all;
  all.reserve(servers.size());
  for (const auto& [id, server] : servers) all.push_back(server.median);
  for (auto& [id, server] : servers) {
    for (const auto& [verb, kind] :
         {std::pair("writes", &BenchSpeeds::write), std::pair("reads", &BenchSpeeds::read)}) {
      const double share = server.median.*kind / MedianSpeed(all, kind);
      // One sample may be a hiccup, but a very slow server leaves no time for more.
      if (share >= (server.samples < kLeastSamples ? 0.05 : 0.5)) continue;
      server.outlier += fmt::format("{}{} at {:.0f} % of the median speed",
                                    server.outlier.empty() ? "" : " and ", verb, 100 * share);
    }
  }
}

}  // namespace cairn::cli
