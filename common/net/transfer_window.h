// Bounds the bytes that a process has asked chunkservers for and not yet received, by the rate at which they
// arrive (rate_window.h).
//
//   Slot turn = window.Admit(bytes, ...);            // waits in line; read-ahead asks HasRoom instead
//   Slot transfer = window.Begin(server, bytes, now);
//   turn.reset();
//   ... transfer->Delivered(now);
//
// Transfers from a frozen server must not keep other readers out. When nothing in flight has advanced for
// kIdleNanos, the link is not the bottleneck, and those transfers stop counting.
//
// The window is 1 to 64 MiB, plus one request. Reads of up to 64 KiB bypass it, and so do those that a recall
// waits for.
//
// Thread-safety: all methods may be called from any thread. Slots may outlive the window.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "common/clock.h"
#include "common/ids.h"
#include "common/mutex.h"

namespace cairn::net {

class TransferWindow {
  struct State;

 public:
  static constexpr int64_t kIdleNanos = 100 * kNanosPerMilli;

  // Occupies room until it is delivered or destroyed.
  class Transfer {
   public:
    Transfer(std::shared_ptr<State> state, uint64_t id);
    ~Transfer();
    Transfer(const Transfer&) = delete;
    Transfer& operator=(const Transfer&) = delete;
    // At most `rated_bytes` count towards the rate (RatedBytes in compressor.h).
    void Delivered(int64_t now_ns, uint64_t rated_bytes = UINT64_MAX);

   private:
    const std::shared_ptr<State> state_;
    const uint64_t id_;
  };
  using Slot = std::shared_ptr<Transfer>;
  // See DataClient::ProgressNanos. Called with the window's lock held.
  using Progress = std::function<int64_t(ServerId server, int64_t called_ns)>;

  // How the caller of Admit waits.
  struct Waiting {
    const Clock& clock;
    Progress progress;
    std::function<bool()> cancelled;  // polled without the window's lock
    // Both empty: the thread blocks on the condition variable.
    std::function<void(CondVar&, Mutex&, int64_t timeout_ns)> sleep;
    std::function<void(CondVar&)> wake;
  };

  TransferWindow();

  // False while anybody waits in line.
  bool HasRoom() const;
  // Both reserve room for requests that the caller is about to make. Null: no room, or cancelled.
  Slot TryAdmit(uint64_t bytes, int64_t now_ns);
  Slot Admit(uint64_t bytes, const Waiting& waiting);
  // Counts a request that is being sent, whether there is room or not.
  Slot Begin(ServerId server, uint64_t bytes, int64_t now_ns);
  // Whether nothing in flight has advanced for kIdleNanos.
  bool Idle(int64_t now_ns, const Progress& progress) const;
  // When a transfer was last delivered; 0: never.
  int64_t delivered_ns() const;

 private:
  const std::shared_ptr<State> state_;
};

}  // namespace cairn::net
