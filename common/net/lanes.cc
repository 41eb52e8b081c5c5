#include "common/net/lanes.h"

#include <pthread.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <string>
#include <utility>

#include "common/cpu_limit.h"
#include "common/memory_limit.h"
#include "common/threads.h"

namespace cairn::net {
namespace {

// The rate is measured in steps of this size. Each 32 MiB/s gets two lanes. Sanitized programs are slower.
#if defined(CAIRN_THREAD_SANITIZER) || defined(__SANITIZE_ADDRESS__)
constexpr uint64_t kLaneStepBytes = 256U << 10;
#else
constexpr uint64_t kLaneStepBytes = 8U << 20;
#endif
constexpr int64_t kLaneStepNanos = 250 * kNanosPerMilli;
constexpr int64_t kSlowAgainNanos = 5 * kNanosPerSecond;
// A connection is closed after one to two such periods without requests. A stream through a large cluster
// takes that long to return to a server, and should not pay its handshakes again for each chunk.
constexpr int64_t kLaneIdleNanos = 60 * kNanosPerSecond;
constexpr int64_t kTestedLaneIdleNanos = 2 * kNanosPerSecond;
constexpr int64_t kAvoidLanesNanos = 15 * kNanosPerSecond;
// Well below the time after which a writer drops a member. A reader must still have the time to find that
// the ordered connection is dead too.
constexpr int64_t kLanePatienceNanos = kNanosPerSecond;

// An event loop that cannot get its descriptors aborts the process.
bool HasSpareDescriptors() {
  std::array<int, 8> probes{};
  for (int& probe : probes) probe = eventfd(0, EFD_CLOEXEC);
  for (const int probe : probes) {
    if (probe >= 0) close(probe);
  }
  return std::ranges::min(probes) >= 0;
}

}  // namespace

unsigned DefaultLanes() {
  constexpr uint64_t kMemoryPerLane = 256U << 20;
  constexpr uint64_t kDescriptorsPerLane = 256;
  rlimit descriptors{};
  getrlimit(RLIMIT_NOFILE, &descriptors);
  return std::min<uint64_t>({BulkThreads(), std::max<uint64_t>(2, UsableMemoryBytes() / kMemoryPerLane),
                             descriptors.rlim_cur / kDescriptorsPerLane});
}

// The links belong to its thread.
class Lanes::Lane {
 public:
  Lane(size_t number, const Clock* clock, int64_t idle_ns) : idle_ns_(idle_ns), loop_(clock) {
    thread_ = StartThread([this, number] {
      pthread_setname_np(pthread_self(), ("lane-" + std::to_string(number)).c_str());
      loop_.Run();
    });
  }
  ~Lane() {
    if (!runs()) return;
    loop_.Post([this] {
      for (const auto& [server, entry] : std::exchange(links_, {}))
        entry.link->Reset(
            {StatusCode::kCancelled, "request to " + ToString(server) + " cancelled: shutting down"});
    });
    loop_.Stop();
    thread_.join();
  }

  bool runs() const { return thread_.joinable(); }
  EventLoop& loop() { return loop_; }
  std::atomic<size_t>& requests() { return requests_; }

  ServerLink& LinkBeside(const ServerLink& ordered) {
    if (links_.empty()) SweepLater();
    Entry& entry = links_[ordered.peer().server];
    entry.used = true;
    if (entry.link && entry.link->IsBeside(ordered)) return *entry.link;
    if (entry.link)
      entry.link->Reset({StatusCode::kUnavailable, ToString(ordered.peer().server) + " has moved"});
    entry.link = ordered.Beside(&loop_);
    return *entry.link;
  }

  void Reset(ServerId server, const Status& why) {
    if (const auto found = links_.find(server); found != links_.end()) found->second.link->Reset(why);
  }

 private:
  struct Entry {
    std::shared_ptr<ServerLink> link;
    bool used = false;  // since the last sweep
  };

  void SweepLater() {
    loop_.AddTimer(loop_.clock()->NowNanos() + idle_ns_, [this] {
      for (auto next = links_.begin(); next != links_.end();) {
        const auto each = next++;
        if (std::exchange(each->second.used, false) || !each->second.link->idle()) continue;
        each->second.link->Reset({StatusCode::kCancelled, "idle"});
        links_.erase(each);
      }
      if (!links_.empty()) SweepLater();
    });
  }

  const int64_t idle_ns_;
  EventLoop loop_;
  std::map<ServerId, Entry> links_;
  std::atomic<size_t> requests_{0};
  std::thread thread_;
};

Lanes::Lanes(EventLoop* home, const DataClientOptions& options, ServerLink::ByteCount moved)
    : home_(home), options_(options), moved_(std::move(moved)) {}

Lanes::~Lanes() = default;

void Lanes::FollowRate(int64_t now_ns) {
  const uint64_t moved = *moved_;
  const int64_t took_ns = now_ns - step_began_ns_;
  const bool late = took_ns > kLaneStepNanos;
  const bool fast = options_.lanes_at_any_rate || (!late && moved - step_began_bytes_ >= kLaneStepBytes);
  if (!late && !fast) return;
  step_began_ns_ = now_ns;
  step_began_bytes_ = moved;
  if (!fast) {
    if (now_ns - fast_ns_ > kSlowAgainNanos) wanted_ = 0;
    return;
  }
  fast_ns_ = now_ns;
  const bool too_many =
      !options_.lanes_at_any_rate && static_cast<int64_t>(wanted_) * took_ns > 2 * kLaneStepNanos;
  wanted_ = too_many ? wanted_ - 1 : std::min<size_t>(wanted_ + 2, options_.lanes);
  // A thread inherits its parent's signal mask, affinity and credentials, so no caller's thread starts one.
  if (lanes_.size() < wanted_) home_->Post([self = shared_from_this()] { self->StartLanes(); });
}

void Lanes::StartLanes() {
  const MutexLock lock(mu_);
  while (!stopped_ && lanes_.size() < wanted_ && HasSpareDescriptors()) {
    auto lane = std::make_unique<Lane>(lanes_.size(), home_->clock(),
                                       options_.lanes_at_any_rate ? kTestedLaneIdleNanos : kLaneIdleNanos);
    if (!lane->runs()) return;
    lanes_.push_back(std::move(lane));
  }
}

size_t Lanes::UsableFor(const ServerLink& ordered) {
  // The ordered connection finds out alone whether a server is there, and at which address.
  if (stopped_ || !ordered.load().connected) return 0;
  const int64_t now_ns = home_->clock()->NowNanos();
  FollowRate(now_ns);
  return now_ns < avoided_until_ns_[ordered.peer().server] ? 0 : std::min(wanted_, lanes_.size());
}

bool Lanes::Serve(const ServerLink& ordered) {
  const MutexLock lock(mu_);
  return UsableFor(ordered) != 0;
}

bool Lanes::TryCall(Request& request) {
  const MutexLock lock(mu_);
  const size_t usable = UsableFor(*request.ordered);
  if (usable == 0) return false;
  size_t best = ++turn_ % usable;
  for (size_t step = 1; step < usable; ++step) {
    const size_t other = (turn_ + step) % usable;
    if (lanes_[other]->requests() < lanes_[best]->requests()) best = other;
  }
  turn_ = best;
  Lane& lane = *lanes_[best];
  ++lane.requests();
  lane.loop().Post([this, &lane, taken = std::move(request)]() mutable { Send(lane, std::move(taken)); });
  return true;
}

void Lanes::Send(Lane& lane, Request request) {
  const auto kept = std::make_shared<Request>(std::move(request));
  const auto done = [this, &lane, kept](const Status& status, std::span<const std::byte> meta,
                                        SharedBytes data) {
    --lane.requests();
    if (status.code() == StatusCode::kTimeout) {  // the next use gets a new connection
      lane.loop().Defer([&lane, server = kept->ordered->peer().server, status] {
        lane.Reset(server, {StatusCode::kUnavailable, status.message()});
      });
    }
    if (!status.ok()) return OnFailure(std::move(*kept), status);
    kept->done(status, meta, std::move(data));
  };
  lane.LinkBeside(*kept->ordered)
      .Call(kept->type, kept->meta, kept->data,
            {kept->timing.called_ns, std::min(kept->timing.timeout_ns, kLanePatienceNanos)}, done);
}

void Lanes::OnFailure(Request request, const Status& why) {
  if (why.code() != StatusCode::kCancelled && options_.replace_failed_lanes) {
    const MutexLock lock(mu_);
    avoided_until_ns_[request.ordered->peer().server] = home_->clock()->NowNanos() + kAvoidLanesNanos;
    if (!stopped_) {
      return home_->Post([again = std::move(request), why] {
        if (!again.ordered->load().connected) return again.done(why, {}, {});
        again.ordered->Call(again.type, again.meta, again.data, again.timing, again.done);
      });
    }
  }
  request.done(why, {}, {});
}

void Lanes::Reset(ServerId server, const Status& why) {
  const MutexLock lock(mu_);
  for (const auto& lane : lanes_)
    lane->loop().Post([each = lane.get(), server, why] { each->Reset(server, why); });
}

void Lanes::Stop() {
  std::vector<std::unique_ptr<Lane>> ending;  // without the lock, which their callbacks take
  const MutexLock lock(mu_);
  stopped_ = true;
  ending.swap(lanes_);
}

}  // namespace cairn::net
