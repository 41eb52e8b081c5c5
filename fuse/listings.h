// Listings whose names the kernel may keep, from their answer until the kernel is known to have taken them out of it.
//
// It dates those names when it takes them, not when it asked: dropping all names in between would leave them valid. So who drops names
// waits for the listings of that directory first. Taken is one whose handle is read on or closed, or whose thread has made another call.
//
//   const uint64_t moment = listings.Moment();     // before the client is asked
//   if (const auto given = listings.Begin(..., moment)) { answer with names to be kept; listings.Answered(*given); } else names alone
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <vector>

#include "common/ids.h"

namespace cairn::fuse {

class Listings {
 public:
  // `taken_after`: a listing of which nothing more is heard counts as taken so long after its answer.
  explicit Listings(std::chrono::steady_clock::duration taken_after) : taken_after_(taken_after) {}

  uint64_t Moment() const { return drops_.load(); }
  // `thread`: 0 if it has no number here. Nothing: names were dropped since `moment`.
  std::optional<uint64_t> Begin(InodeId directory, uint64_t handle, uint32_t thread, uint64_t moment);
  void Answered(uint64_t number);
  void HandleWentOn(uint64_t handle);
  void ThreadWentOn(uint32_t thread);
  // Before names are dropped. `before_waiting` is called if there is a listing to wait for.
  void AwaitTaken(InodeId directory, const std::function<void()>& before_waiting);

  // Whether some listing may not be taken yet.
  bool Tracks() const { return any_; }

 private:
  struct Given {
    InodeId directory;
    uint64_t handle = 0;
    uint32_t thread = 0;
    uint64_t number = 0;
    std::chrono::steady_clock::time_point until = std::chrono::steady_clock::time_point::max();
  };
  void Remove(const std::function<bool(const Given&)>& taken);

  const std::chrono::steady_clock::duration taken_after_;
  std::atomic<uint64_t> drops_{0};  // changed under mu_
  std::atomic<bool> any_{false};    // likewise
  std::mutex mu_;
  std::condition_variable changed_;
  std::vector<Given> given_;  // guarded by mu_
  uint64_t begun_ = 0;        // guarded by mu_
};

}  // namespace cairn::fuse
