// When it pays to look for the next request for a moment instead of going to sleep (docs/design/mount.md).
//
//   if (policy.ShouldPoll(now)) { ...look until one is there or kPollTime is over, yielding...; policy.Polled(began, now, found); }
//
// It does not when programs think between their calls, nor when others want the processor: who yields to them stays away for their whole
// slice of time, while who sleeps is put before them. That happens now and then on any machine, and counts only when it adds up.
// Nor with one processor, where the program cannot be at work meanwhile.
// Thread-safety: one thread at a time.
#pragma once

#include <sched.h>

#include <algorithm>
#include <chrono>

namespace cairn::fuse {

class PollPolicy {
 public:
  using Time = std::chrono::steady_clock::time_point;
  // A program that was answered is back by then, unless it has work of its own.
  static constexpr std::chrono::microseconds kPollTime{80};

  explicit PollPolicy(int processors = UsableProcessors()) : paid_off_(processors > 1 ? Time{} : Time::max()) {}

  bool ShouldPoll(Time now) {
    if (skip_ == 0) return now + kCredit >= paid_off_;
    --skip_;
    return false;
  }

  void Polled(Time began, Time ended, bool found) {
    if (const auto took = ended - began; took >= kDisplaced)
      paid_off_ = std::min(std::max(paid_off_, ended) + took * kRestFactor, ended + kCredit + kLongestRest);
    // One pause among many quick calls, as between two files, is no reason to stop.
    misses_ = found ? misses_ / 2 : std::min(misses_ + 1, kMostMisses);
    if (!found && misses_ > kFreeMisses) skip_ = 1 << (misses_ - kFreeMisses);
  }

 private:
  static int UsableProcessors() {
    cpu_set_t set;
    return sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : CPU_SETSIZE;  // it fails where there are more than that
  }

  static constexpr std::chrono::milliseconds kDisplaced{1};
  static constexpr int kRestFactor = 50;  // so being displaced costs a fiftieth of the time
  static constexpr std::chrono::seconds kLongestRest{1};
  static constexpr std::chrono::milliseconds kCredit{500};  // of rest that may be owed
  static constexpr int kFreeMisses = 2;
  static constexpr int kMostMisses = 8;  // then one in 65 requests is followed by a look

  Time paid_off_;  // when all rest that is owed will have passed
  int misses_ = 0;
  int skip_ = 0;
};

}  // namespace cairn::fuse
