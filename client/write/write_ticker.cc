#include "client/write/write_ticker.h"

namespace cairn::client {

WriteTicker::WriteTicker(FileMonitor& monitor, WriteEvents& events, ChunkTable& chunks)
    : monitor_(monitor), events_(events), chunks_(chunks) {}

void WriteTicker::Arm() {
  if (armed_ || monitor_.shut_down()) return;
  armed_ = true;
  armed_ns_ = monitor_.Now();
  monitor_.RunAfter(kTickMs, this, [](WriteTicker& self) { self.Fire(); });
}

void WriteTicker::Fire() {
  EndedFlushes ended;
  const FileLock lock(monitor_);
  resumed_ns_ = resumed_ns(monitor_.Now());
  armed_ = false;
  events_.OnTick(&ended);
}

}  // namespace cairn::client
