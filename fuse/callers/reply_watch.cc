#include "fuse/callers/reply_watch.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/interrupt.h"
#include "common/backoff.h"
#include "common/clock.h"
#include "fuse/callers/thread_calls.h"
#include "fuse/callers/thread_state.h"

namespace cairn::fuse {
namespace {

// The code in question takes a few microseconds. One step could be time in which a virtual processor stood
// still.
constexpr int64_t kCpuStepNanos = 200'000;
constexpr int kCpuStepsToPass = 3;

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

bool MayBeBlockedOnPage(pid_t number) {
  const auto asleep = [number] { return InspectInProc(number).kind == ThreadState::Kind::kUnknown; };
  return number < 0 || (asleep() && MaySleepOnPage(number) && asleep());
}

ReplyWatch::Pending ReplyWatch::Note(InodeId inode, pid_t thread, Pending pending) {
  if (thread <= 0) return nullptr;
  if (!pending) pending = std::make_shared<char>();
  auto call = std::make_shared<Call>();
  call->inode = inode;
  call->thread = thread;
  call->noted = std::chrono::steady_clock::now();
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
  std::erase_if(calls_, [now](const auto& item) {
    return item.second->over || now - item.second->noted >= kLongestStarvation;
  });
  sweep_at_ = 2 * calls_.size();
}

ReplyWatch::Progress ReplyWatch::ProgressOf(Call& call) {
  if (std::chrono::steady_clock::now() - call.noted >= kLongestStarvation) return Progress::kPassed;
  if (!call.pending.expired()) {
    const bool stalled = std::chrono::steady_clock::now() - call.noted >= kLongestStall;
    return stalled ? Progress::kBlocked : Progress::kUnderWay;
  }
  const ThreadState state = InspectThread(call.thread);
  if (state.kind == ThreadState::Kind::kIdle) return Progress::kPassed;
  if (state.kind == ThreadState::Kind::kUnknown)
    return !ProcIsOurs() || MaySleepOnPage(call.thread) ? Progress::kBlocked : Progress::kPassed;
  const int64_t cpu_ns = CpuNanosOf(call.thread, state);
  int64_t last_ns = call.cpu_ns;
  const bool stepped = last_ns >= 0 && cpu_ns - last_ns >= kCpuStepNanos;
  if ((last_ns < 0 || stepped) && call.cpu_ns.compare_exchange_strong(last_ns, cpu_ns) && stepped)
    ++call.cpu_steps;
  return call.cpu_steps >= kCpuStepsToPass ? Progress::kPassed : Progress::kUnderWay;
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
  const auto began = std::chrono::steady_clock::now();
  using std::chrono::microseconds;
  constexpr Backoff kBackoff{microseconds(20), microseconds(1000)};
  for (microseconds pause = kBackoff.first;; pause = kBackoff.Next(pause)) {
    const auto now = std::chrono::steady_clock::now();
    if (now - began >= kLongestStall) on_page = OnPage::kSkip;
    std::erase_if(awaited, [&](const std::shared_ptr<Call>& call) {
      const Progress progress = ProgressOf(*call);
      if (progress == Progress::kPassed && (passes_ == Passes::kOnce || now - call->noted >= kLongestStall))
        call->over = true;
      return progress == Progress::kPassed || (progress == Progress::kBlocked && on_page == OnPage::kSkip);
    });
    if (awaited.empty()) return;
    client::AboutToWait();
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace cairn::fuse
