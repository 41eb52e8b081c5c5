#include "fuse/caches/path_cache.h"

#include <algorithm>
#include <ctime>
#include <thread>
#include <utility>

namespace cairn::fuse {
namespace {

constexpr std::chrono::milliseconds kPathPoll{2};
// User and system time are rounded separately, so only three ticks prove a whole one.
constexpr uint64_t kTicksOfProgress = 3;

// The kernel rounds a timeout up to whole ticks, and honours it through the last one. The coarse clock
// advances with those ticks.
bool PathExpired(std::chrono::steady_clock::time_point consumed) {
  timespec now{};
  timespec tick{};
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  clock_getres(CLOCK_MONOTONIC_COARSE, &tick);
  return std::chrono::seconds(now.tv_sec) + std::chrono::nanoseconds(now.tv_nsec) >
         consumed.time_since_epoch() + PathCache::kTimeout + 2 * std::chrono::nanoseconds(tick.tv_nsec);
}

}  // namespace

PathCache::PathCache(std::chrono::nanoseconds consumed_after, std::function<ThreadState(pid_t)> inspect)
    : consumed_after_(consumed_after), inspect_(std::move(inspect)) {}

uint64_t PathCache::BeginLookup(pid_t thread) {
  const MutexLock lock(mu_);
  const auto previous = std::ranges::find(tracked_, thread, &Tracked::thread);
  if (previous != tracked_.end()) Consumed(previous);
  return changes_;
}

std::optional<uint64_t> PathCache::Grant(InodeId parent, pid_t thread, uint64_t moment) {
  if (thread == 0) return std::nullopt;  // in another PID namespace
  uint64_t oldest = 0;
  {
    const MutexLock lock(mu_);
    if (changes_ != moment) return std::nullopt;
    if (tracked_.size() < kMaxTracked) {
      tracked_.push_back({.grant = ++grants_, .parent = parent, .thread = thread});
      return grants_;
    }
    oldest = tracked_.front().grant;
  }
  Settle(oldest);  // makes room for the next lookup
  return std::nullopt;
}

void PathCache::Replied(uint64_t grant) {
  const MutexLock lock(mu_);
  const auto reply = std::ranges::find(tracked_, grant, &Tracked::grant);
  if (reply != tracked_.end()) reply->replied = std::chrono::steady_clock::now();
}

void PathCache::MovedFrom(InodeId parent) {
  const MutexLock lock(mu_);
  ++changes_;
  moved_consumed_ = std::max(moved_consumed_, LastConsumed(parent));
  for (Tracked& reply : tracked_) {
    if (reply.parent == parent) reply.parent = InodeId();
  }
}

void PathCache::AwaitExpired(InodeId parent) {
  std::vector<uint64_t> grants;
  {
    const MutexLock lock(mu_);
    ++changes_;
    for (const Tracked& reply : tracked_) {
      if (reply.parent == parent || !reply.parent) grants.push_back(reply.grant);
    }
  }
  while (true) {
    std::erase_if(grants, [this](uint64_t grant) { return Settle(grant); });
    if (grants.empty()) break;
    std::this_thread::sleep_for(kPathPoll);
  }
  Time consumed;
  {
    const MutexLock lock(mu_);
    consumed = std::max(LastConsumed(parent), moved_consumed_);
  }
  while (!PathExpired(consumed)) std::this_thread::sleep_for(kPathPoll);
}

bool PathCache::Settle(uint64_t grant) {
  pid_t thread = 0;
  Time replied;
  {
    const MutexLock lock(mu_);
    const auto reply = std::ranges::find(tracked_, grant, &Tracked::grant);
    if (reply == tracked_.end()) return true;
    const std::optional<Time> sent = reply->replied;
    if (!sent) return false;
    thread = reply->thread;
    replied = *sent;
  }
  const ThreadState state = inspect_(thread);  // may wait for a request to this mount
  const MutexLock lock(mu_);
  const auto reply = std::ranges::find(tracked_, grant, &Tracked::grant);
  if (reply == tracked_.end()) return true;
  switch (state.kind) {
    case ThreadState::Kind::kIdle:  // the reply woke it, and it cannot sleep like this within the lookup
      break;
    case ThreadState::Kind::kRunnable: {
      const uint64_t first = reply->cpu_ticks.value_or(state.cpu_ticks);
      reply->cpu_ticks = first;
      if (state.cpu_ticks >= first && state.cpu_ticks < first + kTicksOfProgress) return false;
      break;
    }
    case ThreadState::Kind::kUnknown:
      if (std::chrono::steady_clock::now() < replied + consumed_after_) return false;
      break;
  }
  Consumed(reply);
  return true;
}

void PathCache::Consumed(std::vector<Tracked>::iterator reply) {
  LastConsumed(reply->parent) = std::chrono::steady_clock::now();
  tracked_.erase(reply);
}

PathCache::Time& PathCache::LastConsumed(InodeId parent) {
  return parent ? consumed_[parent.value() % consumed_.size()] : moved_consumed_;
}

bool PathCache::Tracks() {
  std::vector<Tracked> replies;
  {
    const MutexLock lock(mu_);
    replies = tracked_;
  }
  return !std::ranges::all_of(replies, [this](const Tracked& reply) { return Settle(reply.grant); });
}

}  // namespace cairn::fuse
