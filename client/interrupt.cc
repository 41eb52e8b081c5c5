#include "client/interrupt.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>
#include <vector>

#include "client/client.h"
#include "common/check.h"

namespace cairn::client {
namespace {
struct Scope {
  std::function<bool()> interrupted;
  std::function<void()> waiting;
};
// Scopes nest (a command inside a command); any of them interrupts.
thread_local std::vector<Scope> scopes;
thread_local CallScope* current_call = nullptr;
thread_local uint64_t thread_progress = 0;

constexpr int64_t kShortestWaitMs = 250;
}  // namespace

InterruptScope::InterruptScope(std::function<bool()> interrupted, std::function<void()> waiting) {
  scopes.push_back({std::move(interrupted), std::move(waiting)});
}

InterruptScope::~InterruptScope() {
  CAIRN_CHECK(!scopes.empty(), "an InterruptScope must be destroyed by the thread that made it");
  scopes.pop_back();
}

bool ThreadInterrupted() {
  for (const Scope& scope : scopes) {
    if (scope.interrupted && scope.interrupted()) return true;
  }
  return false;
}

void AboutToWait(Awaited awaited) {
  if (current_call != nullptr) current_call->awaited_ = awaited;
  for (const Scope& scope : scopes) {
    if (scope.waiting) scope.waiting();
  }
}

CallScope::CallScope(int64_t failed_ms) : outer_(std::exchange(current_call, this)), failed_ms_(failed_ms) {}

CallScope::~CallScope() { current_call = outer_; }

int64_t TimeLeftMs(int64_t timeout_ms) {
  if (current_call == nullptr) return timeout_ms;
  return std::max(timeout_ms - current_call->failed_ms(), std::min(timeout_ms, kShortestWaitMs));
}

void ChargeFailedWait(int64_t waited_ms) {
  if (current_call != nullptr) current_call->failed_ms_ += std::max<int64_t>(waited_ms, 0);
}

void NoteThreadProgress() { ++thread_progress; }

uint64_t ThreadProgress() { return thread_progress; }

Status PauseForLock(int attempt) {
  AboutToWait();
  if (ThreadInterrupted()) return {StatusCode::kInterrupted, "interrupted while waiting for another call"};
  // Slow growth keeps the pause a small part of the time already waited.
  std::this_thread::sleep_for(std::chrono::microseconds(10 * std::min(attempt + 1, 5'000)));
  return Status::Ok();
}

}  // namespace cairn::client
