#include "fuse/writes/append_calls.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <fstream>
#include <optional>
#include <utility>

namespace cairn::fuse {
namespace {

constexpr uint64_t kLargestWriteRequest = 1u << 20;  // max_write
// For calls that are not counted: the wait for the next request, and for all of them.
constexpr auto kUncountedGap = std::chrono::milliseconds(200);
constexpr auto kUncountedWait = std::chrono::seconds(2);

uint64_t SystemPageBytes() { return static_cast<uint64_t>(getpagesize()); }

uint64_t PagesPerRequest() {
  const uint64_t wanted = kLargestWriteRequest / SystemPageBytes();
  uint64_t limit = 0;
  return std::ifstream("/proc/sys/fs/fuse/max_pages_limit") >> limit ? std::min(limit, wanted) : wanted;
}

}  // namespace

class AppendCalls::Call final : public client::AppendCall, public std::enable_shared_from_this<Call> {
 public:
  Call(AppendCalls& owner, const WriteRequest& first, std::optional<uint64_t> count)
      : owner_(owner), first_(first), count_(count), latest_(first), counted_(count.has_value()) {}

  uint64_t handle() const { return first_.handle; }
  // All hidden threads are number 0.
  bool Blocks(pid_t thread) const { return thread > 0 && thread == first_.thread && !first_.may_be_async; }

  // Adds the request if it belongs to this call.
  bool Continue(const WriteRequest& request, std::optional<uint64_t> count) {
    const MutexLock lock(mu_);
    if (ended_ || request.thread != first_.thread || request.handle != first_.handle || count != count_ ||
        request.offset != latest_.offset + latest_.size || !MayGoOn())
      return false;
    latest_ = request;
    ++serving_;
    return true;
  }

  void Served() {
    const MutexLock lock(mu_);
    --serving_;
    served_ = Clock::now();
    if (serving_ == 0 && !MayGoOn()) EndLocked();
  }

  void End() {
    const MutexLock lock(mu_);
    EndLocked();
  }

  bool AwaitEnd(std::chrono::nanoseconds timeout) override {
    const MutexLock lock(mu_);
    if (ended_) return true;
    if (!awaited_since_) awaited_since_ = Clock::now();
    StartProbe();
    if (serving_ == 0 && !MayGoOn()) EndLocked();
    if (!ended_) changed_.WaitFor(mu_, timeout);
    return ended_;
  }

  bool SeemsEnded() override {
    const MutexLock lock(mu_);
    if (ended_ || serving_ != 0) return ended_;
    StartProbe();
    return !MayGoOn() || (!counted_ && Clock::now() - served_ > kUncountedGap);
  }

  bool AwaitVisibleEnd(std::chrono::nanoseconds timeout) override {
    const MutexLock lock(mu_);
    if (ended_ || !counted_) return true;
    StartProbe();
    if (timeout.count() > 0) changed_.WaitFor(mu_, timeout);
    return ended_;
  }

 private:
  using Clock = std::chrono::steady_clock;

  void StartProbe() CAIRN_REQUIRES(mu_) {
    if (counted_ && !std::exchange(probing_, true))
      owner_.readers_.Run([self = shared_from_this()] { self->Probe(); });
  }

  void EndLocked() CAIRN_REQUIRES(mu_) {
    ended_ = true;
    changed_.NotifyAll();
  }

  bool MayGoOn() const CAIRN_REQUIRES(mu_) {
    if (counted_) return latest_.through_cache || latest_.size >= owner_.least_split_bytes_;
    const auto now = Clock::now();
    if (awaited_since_ && (now - served_ > kUncountedGap || now - *awaited_since_ > kUncountedWait))
      return false;
    if (latest_.through_cache && (latest_.offset + latest_.size) % SystemPageBytes() == 0) return true;
    return latest_.size >= owner_.least_split_bytes_ * SystemPageBytes() / 2;
  }

  bool MayBeInWriteCall() const {
    if (owner_.threads_.IsRingWorker(first_.thread)) return false;
    const CurrentCall::Kind kind = owner_.threads_.Current(first_.thread).kind;
    if (kind == CurrentCall::Kind::kHidden && first_.may_be_async)
      return !ThreadCalls::UsesAsyncIo(first_.thread);
    return kind != CurrentCall::Kind::kOther;
  }

  void Probe() {
    const std::optional<uint64_t> count = owner_.threads_.FinishedWrites(first_.thread);
    const bool returned = count ? count != count_ : kill(first_.thread, 0) != 0 && errno == ESRCH;
    const bool counted = count && !returned && MayBeInWriteCall();
    // The call may have returned between the two readings.
    const bool ended =
        returned || (count && !counted && owner_.threads_.FinishedWrites(first_.thread) != count_);
    const MutexLock lock(mu_);
    probing_ = false;
    counted_ = counted;
    if (ended) EndLocked();
  }

  AppendCalls& owner_;  // valid until the call has ended
  const WriteRequest first_;
  const std::optional<uint64_t> count_;  // of the thread's earlier write calls

  Mutex mu_;
  CondVar changed_;
  WriteRequest latest_ CAIRN_GUARDED_BY(mu_);
  bool counted_ CAIRN_GUARDED_BY(mu_);  // as far as is known, the count will rise when the call returns
  int serving_ CAIRN_GUARDED_BY(mu_) = 1;
  bool probing_ CAIRN_GUARDED_BY(mu_) = false;
  bool ended_ CAIRN_GUARDED_BY(mu_) = false;
  Clock::time_point served_ CAIRN_GUARDED_BY(mu_);
  std::optional<Clock::time_point> awaited_since_ CAIRN_GUARDED_BY(mu_);
};

// A request that bypasses the cache is split when it has no room for another page, and each page holds at
// least one byte. Through the cache, a page fault can split it anywhere.
AppendCalls::AppendCalls() : least_split_bytes_(PagesPerRequest()) {}

AppendCalls::~AppendCalls() {
  const MutexLock lock(mu_);
  for (const auto& [inode, call] : latest_) call->End();
}

std::shared_ptr<client::AppendCall> AppendCalls::Join(const WriteRequest& request) {
  const bool last = !request.through_cache && request.size < least_split_bytes_;
  if (last) {
    const MutexLock lock(mu_);
    if (!latest_.contains(request.inode)) return nullptr;
  }
  const std::optional<uint64_t> count = threads_.FinishedWrites(request.thread);
  const MutexLock lock(mu_);
  std::shared_ptr<Call>& call = latest_[request.inode];
  if (call && call->Continue(request, count)) return call;
  if (call) call->End();
  if (!last) return call = std::make_shared<Call>(*this, request, count);
  latest_.erase(request.inode);
  return nullptr;
}

void AppendCalls::Served(client::AppendCall& call) { static_cast<Call&>(call).Served(); }

void AppendCalls::Closing(InodeId inode, pid_t thread) {
  const MutexLock lock(mu_);
  const auto found = latest_.find(inode);
  if (found != latest_.end() && found->second->Blocks(thread)) found->second->End();
}

void AppendCalls::Released(InodeId inode, uint64_t handle) {
  const MutexLock lock(mu_);
  const auto found = latest_.find(inode);
  if (found == latest_.end() || found->second->handle() != handle) return;
  found->second->End();
  latest_.erase(found);
}

}  // namespace cairn::fuse
