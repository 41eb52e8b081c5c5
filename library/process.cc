// The library as a guest in another program's process: loading, threads and exit.
#include <cairn/cairn.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdlib>
#include <future>
#include <thread>
#include <utility>
#include <vector>

#include "client/interrupt.h"
#include "common/log.h"
#include "common/threads.h"
#include "library/call.h"
#include "library/fork.h"
#include "library/handle_table.h"
#include "library/wrap.h"

namespace cairn::library {

using Destructor = void (*)(void*);

CAIRN_WRAP("__cxa_atexit", int, AtExit, Destructor destroy, void* object, void* module);
CAIRN_WRAP("__cxa_thread_atexit", int, AtThreadExit, Destructor destroy, void* object, void* module);
// std::thread::_M_start_thread, which libstdc++ exports for the constructor of std::thread.
CAIRN_WRAP("_ZNSt6thread15_M_start_threadESt10unique_ptrINS_6_StateESt14default_deleteIS1_EEPFvvE", void,
           StartThread, std::thread* thread, void* state, void (*dependency)());
[[gnu::visibility("hidden")]] extern char this_module __asm__("__dso_handle");

namespace {

constexpr std::chrono::seconds kExitLimit{15};

// Without this, other clients would wait for this one's leases to expire.
void CloseConnectionsAtExit(void*) {
  std::vector<std::future<Status>> closed;
  for (const int64_t handle : HandleTable::Get().Connections()) {
    std::packaged_task<Status()> task([handle] {
      const client::CallScope scope;
      return HandleTable::Get().Close(handle);
    });
    closed.push_back(task.get_future());
    if (std::thread thread = StartThread(std::move(task)); thread.joinable()) thread.detach();
  }
  const auto deadline = std::chrono::steady_clock::now() + kExitLimit;
  for (const auto& each : closed) each.wait_until(deadline);
}

// Ahead of the library's other initializers, which may call wrapped functions.
[[gnu::constructor(101)]] void OnLoad() {
  InstallForkHandlers();
  const char* const level = secure_getenv("CAIRN_LOG");
  if (level == nullptr || !SetLogLevel(level)) SilenceLog();
  // Exit handlers run in reverse order. OpenSSL's, if it has one already, must follow ours.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
  RealAtExit(CloseConnectionsAtExit, nullptr, &this_module);
}

class BlockedSignals {
 public:
  BlockedSignals() {
    sigset_t blocked;
    sigfillset(&blocked);
    for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGSYS, SIGTRAP}) sigdelset(&blocked, fault);
    pthread_sigmask(SIG_BLOCK, &blocked, &before_);
  }
  ~BlockedSignals() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

 private:
  sigset_t before_{};
};

}  // namespace

extern "C" void cairn_close_all(void) {
  Call([] {
    CloseConnectionsAtExit(nullptr);
    return Status::Ok();
  });
}

// Static objects are never destroyed: threads use them until the process is gone.
int WrappedAtExit(Destructor, void*, void*) { return 0; }

// Nor are the main thread's own, because the program's exit handlers run later and may call the library.
int WrappedAtThreadExit(Destructor destroy, void* object, void* module) {
  return gettid() == getpid() ? 0 : RealAtThreadExit(destroy, object, module);
}

// The new thread inherits the mask, so signals go to the program's own threads.
void WrappedStartThread(std::thread* thread, void* state, void (*dependency)()) {
  const BlockedSignals blocked;
  RealStartThread(thread, state, dependency);
}

}  // namespace cairn::library
