// Gives the space of one disk back, in rounds, so that clients notice little of it (docs/design/chunkserver.md).
//
// While space is ample a round waits until clients have paused, or have been at work for a long time. Beside clients it rests for a multiple
// of the time that it worked: what is overwritten all the time is mostly dead a little later, and then hardly anything has to be moved. The
// less is free, the shorter it rests.
//
// Defragmenting keeps to a rate, and to a tenth of the time beside clients.
//
// Thread-safety: the Reclaimer has threads of its own; ReclaimPatience is for one thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <thread>

#include "chunkserver/store/chunk_store.h"
#include "common/clock.h"
#include "common/rate_limiter.h"

namespace cairn::chunkserver {

struct ReclaimOptions {
  int64_t interval_ms = 5000;     // between rounds; clients that asked for nothing for so long have paused
  int64_t patience_ms = 300'000;  // so long at most a round waits for that
  uint64_t defragment_bytes_per_second = 64u << 20;  // 0: chunks are not defragmented
};

// Whether a round may begin. Pure: the clock is passed in.
class ReclaimPatience {
 public:
  // Beside twice the reserve. More than a fast disk takes between two rounds.
  static constexpr uint64_t kAmpleBytes = 16ull << 30;
  static constexpr uint64_t kAmplePart = 8;  // and an eighth of the disk

  ReclaimPatience(const ReclaimOptions& options, int64_t now_ns) : options_(options), paused_ns_(now_ns) {}
  // `quiet_ns`: since a client was served.
  bool MayBegin(int64_t now_ns, int64_t quiet_ns, const StoreUsage& usage);

 private:
  const ReclaimOptions options_;
  int64_t paused_ns_;  // when clients were last seen to
};

// The pause after a step of defragmenting that rewrote `bytes`. Precondition: the rate is not 0.
int64_t DefragmentPauseNanos(const ReclaimOptions& options, uint64_t bytes, int64_t worked_ns, int64_t quiet_ns);

class Reclaimer {
 public:
  // `quiet_ns` tells for how long no client was served. The store and the clock outlive the object.
  Reclaimer(ChunkStore* store, const ReclaimOptions& options, const Clock* clock, std::function<int64_t()> quiet_ns);
  ~Reclaimer();

  void SetDefragmentRate(uint64_t bytes_per_second) { defragment_rate_ = bytes_per_second; }

 private:
  // False: it was stopped.
  bool AwaitRound(int64_t interval_ns);
  void Run(const ReclaimOptions& options);
  void Defragment();
  void Rest(int64_t worked_ns);  // while clients are served
  bool Reclaim();                // whether the disk is short of space and another round may help

  ChunkStore& store_;
  RateLimiter sleeper_;
  const Clock& clock_;
  const std::function<int64_t()> quiet_ns_;
  uint64_t used_bytes_ = 0;  // at the last look
  int64_t rested_ns_ = 0;  // of this round; of the thread
  std::atomic<uint64_t> defragment_rate_{0};
  std::thread thread_;
  std::thread defragmenter_;
};

}  // namespace cairn::chunkserver
