// Turns read-ahead off for one thread. A slow reader would keep that memory from others for minutes.
//
// Thread-safety: of its thread.
#pragma once

namespace cairn::client {

class SlowReaderScope {
 public:
  explicit SlowReaderScope(bool slow) { Flag() = slow; }
  ~SlowReaderScope() { Flag() = false; }
  SlowReaderScope(const SlowReaderScope&) = delete;
  SlowReaderScope& operator=(const SlowReaderScope&) = delete;

  static bool active() { return Flag(); }

 private:
  static bool& Flag() {
    thread_local bool slow = false;
    return slow;
  }
};

}  // namespace cairn::client
