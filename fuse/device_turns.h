// Which of the mount's threads waits for the kernel's next request (docs/design/mount.md).
//
// The kernel wakes those who read its device in rotation, so each request of a program would meet another thread, with nothing in the
// processor's caches, and requests that nobody waits for would wake one more. Here one thread reads, and the others are woken only when a
// request comes while that one is busy. While requests follow each other closely the reader does not go to sleep between them.
//
//   turns.Read([&] { return read(device, ...); })   by each idle thread; returns what it read
//   turns.MayWait(thread) or turns.BackSoon()        at once, by what the request is
//   turns.SenderWaits(thread)                        in their place, for what a thread asks and waits for
//   turns.WaitsNow()                                 after that, if the sender is not alone, before this thread waits for something
//   turns.BackSoon()                                 before a small answer, which may make the program run in the thread's place
//
// No request is left lying: after MayWait or WaitsNow another thread takes it when it comes, after BackSoon within `patience` if the thread does not
// come back after all. There has to be another thread in Read for that.
// Thread-safety: any thread. Threads may be cancelled in Read, after which the object is good for nothing but its end.
#pragma once

#include <chrono>
#include <memory>
#include <mutex>

#include "common/net/socket.h"
#include "common/status.h"
#include "fuse/poll_policy.h"

namespace cairn::fuse {

class DeviceTurns {
 public:
  // A timer that ends before the scheduler's next tick has to be told to the processor, which costs what a wake-up does.
  static constexpr std::chrono::milliseconds kPatience{4};
  static constexpr int kAloneAfter = 32;
  enum class Company : bool { kAlone, kBesideOthers };

  // `device` can be polled, and outlives the object.
  static Result<std::unique_ptr<DeviceTurns>> Make(int device, std::chrono::milliseconds patience = kPatience);

  // kBesideOthers does not wait for the turn: for large requests, which are copied while they are read.
  template <typename Reading>
  auto Read(const Reading& read, Company company = Company::kAlone) {
    Begin(company);
    const auto got = read();
    End();
    return got;
  }
  // These leave errno as it is, as does Read with that of `read`. `thread`: who sent the request; 0: not known.
  void MayWait(uint32_t thread);
  void BackSoon();
  // As BackSoon. True from the kAloneAfter-th request in a row of that thread on: nobody else seems to be there.
  bool SenderWaits(uint32_t thread);
  void WaitsNow();
  bool RequestIsThere() const;

 private:
  DeviceTurns(int device, std::chrono::milliseconds patience, net::Socket bench, net::Socket timer);
  void Begin(Company company);
  bool Poll(PollPolicy::Time until) const;
  void End();
  bool AloneLocked(uint32_t thread);  // counts the request
  void WatchLocked();
  void BackSoonLocked();
  void UnwatchLocked();
  void SetTimerLocked();

  const int device_;
  const std::chrono::milliseconds patience_;
  const net::Socket bench_;  // epoll, where idle threads wait; it wakes the one that came last
  const net::Socket timer_;

  std::mutex mu_;
  // Guarded by mu_:
  int readers_ = 0;
  bool watched_ = false;  // the device is in bench_
  bool timer_set_ = false;
  uint32_t sender_ = 0;
  int in_a_row_ = 0;
  PollPolicy polls_;
};

}  // namespace cairn::fuse
