#include "cli/files/job_control.h"

#include <semaphore.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <map>
#include <thread>
#include <utility>

#include "common/mutex.h"

namespace cairn::cli {
namespace {

// After so long without progress, the user gets the terminal back anyway.
constexpr std::chrono::seconds kSuspendLimit{10};

std::atomic<int> requested_stop{0};  // a signal number; 0: none
sem_t stop_wakeup;

extern "C" void OnJobSignal(int number) {
  const int saved_errno = errno;
  if (requested_stop.exchange(number == SIGCONT ? 0 : number) == 0) sem_post(&stop_wakeup);
  errno = saved_errno;
}

void CatchJobSignal(int number) {
  struct sigaction action{};
  if (sigaction(number, nullptr, &action) != 0 || action.sa_handler != SIG_DFL) return;
  action.sa_handler = OnJobSignal;
  action.sa_flags = SA_RESTART;
  sigaction(number, &action, nullptr);
}

void SuspendClient(client::Client& client) {
  auto advanced = std::chrono::steady_clock::now();
  uint64_t unsent = 0;
  const client::InterruptScope scope([&] {
    const auto now = std::chrono::steady_clock::now();
    const uint64_t before = std::exchange(unsent, client.Stats().dirty_bytes);
    if (unsent != before) advanced = now;
    return requested_stop == 0 || now - advanced >= kSuspendLimit;
  });
  client.Suspend();
}

class JobControl {
 public:
  JobControl() {
    sem_init(&stop_wakeup, 0, 0);
    for (const int number : {SIGCONT, SIGTSTP, SIGTTIN, SIGTTOU}) CatchJobSignal(number);
    std::thread([this] {
      for (;;) {
        if (sem_wait(&stop_wakeup) == 0 && requested_stop != 0) StopProcess();
      }
    }).detach();
  }

  client::Client* Add(std::unique_ptr<client::Client> client) {
    client::Client* const key = client.get();
    MutexLock lock(mu_);
    clients_.emplace(key, std::move(client));
    return key;
  }

  // Under the lock, so that a stop waits for the end of the session.
  void Destroy(client::Client* client) {
    MutexLock lock(mu_);
    clients_.erase(client);
  }

 private:
  void StopProcess() {
    MutexLock lock(mu_);
    for (const auto& [key, client] : clients_) SuspendClient(*client);
    if (const int number = requested_stop.exchange(0); number != 0) {
      (void)signal(number, SIG_DFL);
      (void)raise(number);  // returns when the process continues
      CatchJobSignal(number);
    }
    for (const auto& [key, client] : clients_) client->Resume();
  }

  Mutex mu_;
  std::map<client::Client*, std::unique_ptr<client::Client>> clients_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace

std::shared_ptr<client::Client> UnderJobControl(std::unique_ptr<client::Client> client) {
  static auto* const control = new JobControl;  // never destroyed: its thread runs until the process ends
  return {control->Add(std::move(client)), [](client::Client* ended) { control->Destroy(ended); }};
}

}  // namespace cairn::cli
