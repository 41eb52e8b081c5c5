// The write pipeline's timer. It is armed only while there is work, so an idle file costs no wake-ups.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>

#include "client/io/monitor.h"
#include "client/write/chunk_table.h"
#include "client/write/write_events.h"

namespace cairn::client {

class WriteTicker {
 public:
  static constexpr int64_t kTickMs = 50;

  WriteTicker(FileMonitor& monitor, WriteEvents& events, ChunkTable& chunks);

  // Schedules one WriteEvents::OnTick, unless one is pending.
  void Arm() CAIRN_REQUIRES(FileRole::kLock);
  void ArmIfActive() CAIRN_REQUIRES(FileRole::kLock) {
    if (!chunks_.active().empty()) Arm();
  }
  // When the process last resumed from a pause, which shows as a tick that is long overdue.
  int64_t resumed_ns(int64_t now) const CAIRN_REQUIRES(FileRole::kLock) {
    return armed_ && now - armed_ns_ > kPauseNanos ? now : resumed_ns_;
  }

 private:
  static constexpr int64_t kPauseNanos = kNanosPerSecond;

  void Fire() CAIRN_EXCLUDES(FileRole::kLock);

  FileMonitor& monitor_;
  WriteEvents& events_;
  ChunkTable& chunks_;

  bool armed_ CAIRN_GUARDED_BY(FileRole::kLock) = false;
  int64_t armed_ns_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  int64_t resumed_ns_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
};

}  // namespace cairn::client
