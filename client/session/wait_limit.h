// The deadline of a wait that polls. Time in which this process was stopped does not count, or every call
// under way would fail when it continues.
//
// Thread-safety: none; it lives on the stack of the waiting thread.
#pragma once

#include <chrono>

namespace cairn::client {

class WaitLimit {
 public:
  using Time = std::chrono::steady_clock::time_point;

  explicit WaitLimit(Time deadline, Time now = std::chrono::steady_clock::now())
      : allowed_(deadline - now), deadline_(deadline), polled_(now) {}

  // Call several times a second.
  bool Expired(Time now = std::chrono::steady_clock::now()) {
    if (now - polled_ > kStopped && deadline_ != Time::max()) deadline_ += now - polled_;
    polled_ = now;
    return now >= deadline_;
  }
  // The time since the last poll does not count.
  void Skip(Time now = std::chrono::steady_clock::now()) {
    if (deadline_ != Time::max()) deadline_ += now - polled_;
    polled_ = now;
  }
  // What is awaited made progress at `when`: the whole time is allowed again from then.
  void NoteProgress(Time when) {
    if (when > deadline_ - allowed_ && deadline_ != Time::max()) deadline_ = when + allowed_;
  }

 private:
  static constexpr std::chrono::seconds kStopped{2};

  const Time::duration allowed_;
  Time deadline_;
  Time polled_;
};

}  // namespace cairn::client
