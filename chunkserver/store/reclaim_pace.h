// Lets one round of reclaiming rest between its steps, so that clients get their share of the disk.
//
// Thread-safety: the thread that runs the round.
#pragma once

#include <cstdint>

#include "chunkserver/store/record_writer.h"
#include "common/clock.h"

namespace cairn::chunkserver {

class ReclaimPace {
 public:
  // `rest` may be empty, and must outlive this.
  ReclaimPace(const ChunkStore::Rest& rest, const RecordWriter& writer) : rest_(rest), writer_(writer) {}

  void RestFromMoving() CAIRN_EXCLUDES(write_lock);
  void RestFromGivingBack(uint64_t bytes) CAIRN_EXCLUDES(write_lock);

 private:
  const ChunkStore::Rest& rest_;
  const RecordWriter& writer_;
  int64_t moving_since_ns_ = SystemClock::Get()->NowNanos();
};

}  // namespace cairn::chunkserver
