// Remembers failed repairs: how long each chunk and each target is left alone, and why.
//
// Thread-safety: none; one owner.
#pragma once

#include <unordered_map>

#include "common/clock.h"
#include "master/repair/target_backoff.h"

namespace cairn::master {

class RepairAttempts {
 public:
  static constexpr int64_t kRetryNanos = kNanosPerSecond;
  static constexpr int64_t kElsewhereNanos = 100 * kNanosPerMilli;

  // Of a chunk's last attempt.
  struct Failure {
    uint32_t in_a_row = 0;
    int64_t not_before_ns = 0;
    bool overtaken = false;  // a writer opened the chunk meanwhile
    bool corrupt = false;    // no source could give some block
    ServerId target;         // none if it was overtaken
  };

  // Returns when to try again.
  int64_t OnFailed(ChunkId chunk, ServerId target, bool overtaken, int64_t now_ns) {
    Failure& failure = failures_[chunk];
    failure.overtaken = overtaken;
    failure.target = overtaken ? ServerId{} : target;
    // After a refusal another server may take it. If the pauses of chunk and target both doubled, they could
    // end together again and again.
    const bool refused = targets_.Waiting(target, now_ns) != nullptr;
    failure.not_before_ns =
        now_ns + (refused ? kElsewhereNanos : Backoff{kRetryNanos, kLongestNanos}.After(failure.in_a_row++));
    return failure.not_before_ns;
  }
  void Forget(ChunkId chunk) { failures_.erase(chunk); }

  Failure* Find(ChunkId chunk) { return failures_.contains(chunk) ? &failures_.at(chunk) : nullptr; }
  const Failure* Find(ChunkId chunk) const {
    return failures_.contains(chunk) ? &failures_.at(chunk) : nullptr;
  }
  // Until when the chunk is left alone; 0: it is not.
  int64_t PauseOf(ChunkId chunk) const {
    const Failure* failure = Find(chunk);
    return failure == nullptr || failure->overtaken ? 0 : failure->not_before_ns;
  }

  TargetBackoff& targets() { return targets_; }
  const TargetBackoff& targets() const { return targets_; }

 private:
  static constexpr int64_t kLongestNanos = 60 * kNanosPerSecond;

  std::unordered_map<ChunkId, Failure> failures_;
  TargetBackoff targets_;
};

}  // namespace cairn::master
