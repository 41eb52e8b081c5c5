// Whether the client is stopping, and how long the final write-back may still wait. An unmount must finish
// even without servers, so its waits end a fixed time after the last progress:
//
//   shutdown.LimitWaits(timeout_ms);
//   const InterruptScope scope([&] { return shutdown.GaveUp(); });
//   ...  // calls NoteProgress after each step
//
// Thread-safety: any thread; lock-free.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>

namespace cairn::client {

class ShutdownState {
 public:
  void BeginStopping() { stopping_ = true; }
  bool stopping() const { return stopping_; }

  // GaveUp turns true `give_up_ms` after the last progress; 0 means never.
  void LimitWaits(int64_t give_up_ms);
  // Lifts the limit and returns whether it was reached. If it was, the next limit is short.
  bool EndLimit();
  void NoteProgress();
  bool GaveUp() const;

 private:
  std::atomic<bool> stopping_{false};
  std::atomic<std::chrono::steady_clock::time_point> give_up_at_{
      std::chrono::steady_clock::time_point::max()};
  std::atomic<int64_t> give_up_ms_{0};  // 0: waits are not limited
  std::atomic<bool> gave_up_before_{false};
};

}  // namespace cairn::client
