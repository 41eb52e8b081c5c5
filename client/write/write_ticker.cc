#include "client/write/write_ticker.h"

namespace cairn::client {

WriteTicker::WriteTicker(FileMonitor& monitor, WriteEvents& events, ChunkTable& chunks)
    : monitor_(monitor), events_(events), chunks_(chunks) {}

void WriteTicker::Arm() {
  if (armed_ || monitor_.shut_down()) return;
  armed_ = true;
  monitor_.RunAfter(kTickMs, this, [](WriteTicker& self) { self.Fire(); });
}

void WriteTicker::Fire() {
  EndedFlushes ended;
  const FileLock lock(monitor_);
  armed_ = false;
  events_.OnTick(&ended);
}

}  // namespace cairn::client
