// Turns every catchable signal that would end the process into Interrupted().
#include <atomic>
#include <csignal>
#include <cstdint>
#include <ctime>

#include "cli/core/context.h"

namespace cairn::cli {
namespace {

// timeout(1) and a closing terminal deliver their signal twice, which is no request to skip the clean-up.
constexpr int64_t kSignalEchoMs = 500;

std::atomic<int64_t> first_signal_ms{0};
static_assert(std::atomic<int64_t>::is_always_lock_free, "set from a signal handler");

extern "C" void OnEndingSignal(int number) {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC, &now);
  const int64_t now_ms = now.tv_sec * 1000 + now.tv_nsec / 1'000'000 + 1;
  int64_t first_ms = 0;
  if (first_signal_ms.compare_exchange_strong(first_ms, now_ms) || now_ms - first_ms < kSignalEchoMs) return;
  if (number != SIGINT && number != SIGTERM && number != SIGQUIT) return;  // timers repeat by themselves
  (void)signal(number, SIG_DFL);
  (void)raise(number);
}

// The write fails with EFBIG instead. Unlike SIG_IGN, a handler is not passed on to other programs.
extern "C" void OnFileSizeSignal(int) {}

// Without SA_RESTART, so that blocking calls return.
void CatchSignal(int number, void (*handler)(int)) {
  struct sigaction action{};
  action.sa_handler = handler;
  sigaction(number, &action, nullptr);
}

// Leaves alone what nohup(1) ignores or a profiler handles.
void CatchIfFatal(int number) {
  struct sigaction present{};
  if (sigaction(number, nullptr, &present) == 0 && present.sa_handler == SIG_DFL)
    CatchSignal(number, OnEndingSignal);
}

}  // namespace

bool Interrupted() { return first_signal_ms.load() != 0; }

void InstallInterruptHandler() {
  CatchSignal(SIGINT, OnEndingSignal);
  CatchSignal(SIGTERM, OnEndingSignal);
  for (const int number :
       {SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF, SIGXCPU, SIGIO, SIGPWR, SIGSTKFLT})
    CatchIfFatal(number);
  for (int number = SIGRTMIN; number <= SIGRTMAX; ++number) CatchIfFatal(number);
  CatchSignal(SIGXFSZ, OnFileSizeSignal);
  (void)signal(SIGPIPE, SIG_IGN);
}

}  // namespace cairn::cli
