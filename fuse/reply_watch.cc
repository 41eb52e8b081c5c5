#include "fuse/reply_watch.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/interrupt.h"
#include "common/clock.h"
#include "fuse/thread_state.h"

namespace cairn::fuse {
namespace {

constexpr int64_t kCpuToPassNanos = 500'000;  // the code in question takes a few microseconds

int64_t CpuNanosOf(pid_t thread, const ThreadState& state) {
  int64_t nanos = 0;
  if (std::ifstream("/proc/" + std::to_string(thread) + "/schedstat") >> nanos && nanos > 0) return nanos;
  return static_cast<int64_t>(state.cpu_ticks) * (kNanosPerSecond / sysconf(_SC_CLK_TCK));
}

bool MaySleepOnPage(pid_t thread) {
  std::string function;  // "0" if it is withheld, or the thread has just woken
  std::ifstream("/proc/" + std::to_string(thread) + "/wchan") >> function;
  const auto names = [&](const char* part) { return function.find(part) != std::string::npos; };
  return function == "0" || names("folio") || names("page") || names("mapping");
}

}  // namespace

bool MayBeBlockedOnPage(pid_t thread) {
  return InspectThread(thread).kind == ThreadState::Kind::kUnknown && MaySleepOnPage(thread);
}

ReplyWatch::Pending ReplyWatch::Note(InodeId inode, pid_t thread, Pending pending) {
  if (thread <= 0) return nullptr;
  if (!pending) pending = std::make_shared<char>();
  auto call = std::make_shared<Call>();
  call->inode = inode;
  call->thread = thread;
  call->expiry = std::chrono::steady_clock::now() + kLongestStall;
  call->pending = pending;
  const MutexLock lock(mu_);
  if (calls_.size() > sweep_at_) RemoveExpired();
  calls_[thread] = std::move(call);
  return pending;
}

void ReplyWatch::Remove(pid_t thread) {
  const MutexLock lock(mu_);
  calls_.erase(thread);
}

void ReplyWatch::RemoveExpired() {
  const auto now = std::chrono::steady_clock::now();
  std::erase_if(calls_, [now](const auto& item) { return item.second->over || item.second->expiry <= now; });
  sweep_at_ = 2 * calls_.size();
}

ReplyWatch::Progress ReplyWatch::ProgressOf(Call& call) {
  if (std::chrono::steady_clock::now() >= call.expiry) return Progress::kPassed;
  if (!call.pending.expired()) return Progress::kUnderWay;
  const ThreadState state = InspectThread(call.thread);
  if (state.kind == ThreadState::Kind::kIdle) return Progress::kPassed;
  if (state.kind == ThreadState::Kind::kUnknown)
    return MaySleepOnPage(call.thread) ? Progress::kBlocked : Progress::kPassed;
  const int64_t cpu_ns = CpuNanosOf(call.thread, state);
  int64_t first_ns = -1;
  if (call.first_cpu_ns.compare_exchange_strong(first_ns, cpu_ns)) return Progress::kUnderWay;
  return cpu_ns - first_ns >= kCpuToPassNanos ? Progress::kPassed : Progress::kUnderWay;
}

void ReplyWatch::Await(InodeId inode, pid_t asking, OnPage on_page) {
  std::vector<std::shared_ptr<Call>> awaited;
  {
    const MutexLock lock(mu_);
    RemoveExpired();
    for (const auto& [thread, call] : calls_) {
      if (call->inode == inode && thread != asking) awaited.push_back(call);
    }
  }
  using std::chrono::microseconds;
  for (microseconds pause(20);; pause = std::min(2 * pause, microseconds(1000))) {
    std::erase_if(awaited, [&](const std::shared_ptr<Call>& call) {
      const Progress progress = ProgressOf(*call);
      if (progress == Progress::kPassed && passes_ == Passes::kOnce) call->over = true;
      return progress == Progress::kPassed || (progress == Progress::kBlocked && on_page == OnPage::kSkip);
    });
    if (awaited.empty()) return;
    client::AboutToWait();
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace cairn::fuse
