// Reads every stored block again and again (scrub_pace.h) and compares it with its checksum, so that damage is
// found while other replicas can still repair it.
//
// Each disk has a thread and a rate of its own: a slow one, or one with ten times the data, holds up no other. How far it is stays with the
// disk (ScrubRecord): after a restart a pass goes on where it was, and one that was complete yesterday does not begin anew.
//
// Thread-safety: Start and Stop from one thread; ScrubOnce and Progress from any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "chunkserver/disks/disk_set.h"
#include "chunkserver/disks/scrub_pace.h"

namespace cairn::chunkserver {

struct ScrubResult {
  uint64_t chunks = 0;
  uint64_t bytes = 0;
  uint64_t bad_blocks = 0;
};

struct ScrubProgress {
  std::string path;
  ScrubRecord record;
};

class Scrubber {
 public:
  Scrubber(DiskSet* disks, const Clock* clock, DamageSink damage, ScrubberOptions options);
  ~Scrubber();  // as Stop

  void Start();
  void Stop();
  // One pass over everything, disk after disk, from the start. Bad blocks are marked in the store and reported. Not beside Start.
  ScrubResult ScrubOnce();
  std::vector<ScrubProgress> Progress() const;

  // How long until a pass is due.
  static int64_t DueInMs(const ScrubRecord& record, int64_t pass_interval_ms, int64_t now_unix_ms);

 private:
  struct DiskScrub {
    DiskScrub(std::string disk_path, ChunkStore* disk_store, const ScrubberOptions& options, const Clock* clock)
        : path(std::move(disk_path)), store(disk_store), limiter(options, clock) {}
    const std::string path;
    ChunkStore* const store;
    ScrubPace limiter;
    std::thread thread;
    int64_t saved_ns = 0;  // of whoever scrubs it
    StoreUsage usage;      // likewise; as of the last batch
    ScrubRecord record;    // guarded by mu_
  };

  int64_t UnixMs() const { return clock_->WallNanos() / kNanosPerMilli; }
  ScrubRecord RecordOf(const DiskScrub& disk) const;
  void Run(DiskScrub& disk);
  // Begins a pass or goes on with the one that was begun; false: it did not come to its end.
  bool Pass(DiskScrub& disk);
  bool ScrubChunk(DiskScrub& disk, const replication::ReplicaInfo& info, ScrubRecord* record);
  void FindBadBlocks(const replication::ReplicaInfo& info, uint64_t offset, uint64_t length, ScrubRecord* record);
  enum class Save : uint8_t { kNow, kNowAndThen };
  void Note(DiskScrub& disk, const ScrubRecord& record, Save save);

  DiskSet* const disks_;
  const Clock* const clock_;
  const DamageSink damage_;
  const ScrubberOptions options_;
  std::vector<std::unique_ptr<DiskScrub>> scrubs_;  // one per disk that could be opened; constant after construction
  mutable std::mutex mu_;
};

}  // namespace cairn::chunkserver
