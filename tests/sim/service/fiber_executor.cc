#include "tests/sim/service/fiber_executor.h"

#include <algorithm>
#include <utility>

#include "common/check.h"
#include "common/clock.h"

namespace cairn::sim::service {

Fiber* FiberExecutor::Assign(Work work) {
  const auto idle = std::ranges::find_if(fibers_, &Fiber::idle);
  Fiber* fiber = (idle != fibers_.end() ? *idle : fibers_.emplace_back(std::make_unique<Fiber>())).get();
  fiber->Assign(std::move(work));
  return fiber;
}

void FiberExecutor::Enter(Fiber* fiber) {
  Fiber* const outer = std::exchange(running_, fiber);
  fiber->Resume();
  running_ = outer;
}

void FiberExecutor::Start(Work work) { Enter(Assign(std::move(work))); }

void FiberExecutor::Run(Work work) {
  const uint64_t ticket = next_ticket_++;
  suspended_[ticket] = {Assign(std::move(work))};
  WakeSoon(ticket);
}

void FiberExecutor::RunAfter(int64_t delay_ms, Work work) {
  if (!stopped_) world_.AfterOn(node_, delay_ms, std::move(work));
}

// Now and then a thread gets its processor late, and others overtake it.
void FiberExecutor::WakeSoon(uint64_t ticket) {
  const int64_t delay_ms = world_.Chance(100) ? static_cast<int64_t>(world_.Random(20)) : 0;
  RunAfter(delay_ms, [this, ticket] { Wake(ticket); });
}

void FiberExecutor::Wake(uint64_t ticket) {
  if (const auto woken = suspended_.extract(ticket)) Enter(woken.mapped().fiber);
}

void FiberExecutor::Wait(const void* key, std::optional<int64_t> timeout_ms) {
  CAIRN_CHECK(running_ != nullptr, "a call that must not block waits");
  const uint64_t ticket = next_ticket_++;
  suspended_[ticket] = {running_, key};
  if (timeout_ms) RunAfter(*timeout_ms, [this, ticket] { Wake(ticket); });
  running_->Suspend();
}

void FiberExecutor::Notify(const void* key) {
  for (auto& [ticket, suspended] : suspended_) {
    if (suspended.key != key) continue;
    suspended.key = nullptr;
    WakeSoon(ticket);
  }
}

void FiberExecutor::Stop() {
  CAIRN_CHECK(running_ == nullptr, "a fiber stops its own process");
  stopped_ = true;
  while (!suspended_.empty()) Wake(suspended_.begin()->first);
}

}  // namespace cairn::sim::service
