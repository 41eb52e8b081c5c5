// Tells a hung disk from a slow one: it is hung when a probe does not return and nothing else completes.
//
// Appends may only reach the page cache, so they excuse a disk for a limited time; data syncs always do.
// Time is counted in the caller's ticks, so a process that was stopped does not blame its disks.
//
// Thread-safety: one thread.
#pragma once

#include <cstdint>

#include "chunkserver/store/chunk_store.h"

namespace cairn::chunkserver {

class HangDetector {
 public:
  explicit HangDetector(int64_t limit_ms) : limit_ms_(limit_ms) {}

  // `probe` numbers the probe that is under way; 0: none is. Returns how long the disk has been stuck, or 0
  // if it is not hung.
  uint64_t Tick(int64_t tick_ms, uint64_t probe, DiskProgress progress) {
    const bool stuck = probe != 0 && probe == probe_ && progress.synced == progress_.synced;
    no_sync_ms_ = stuck ? no_sync_ms_ + tick_ms : 0;
    no_append_ms_ = stuck && progress.appended == progress_.appended ? no_append_ms_ + tick_ms : 0;
    probe_ = probe;
    progress_ = progress;
    const bool hung = no_append_ms_ >= limit_ms_ || no_sync_ms_ >= limit_ms_ * 5 / 2;
    return hung ? static_cast<uint64_t>(no_sync_ms_) : 0;
  }

 private:
  const int64_t limit_ms_;
  uint64_t probe_ = 0;
  DiskProgress progress_;
  int64_t no_sync_ms_ = 0;
  int64_t no_append_ms_ = 0;
};

}  // namespace cairn::chunkserver
