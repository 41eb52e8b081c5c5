#include "tests/sim/os/threads.h"

#include <link.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "common/check.h"

namespace cairn::sim {

Threads::Threads(World* world)
    : world_(*world),
      yield_permille_(world->Chance(500) ? 2 : 30),
      late_permille_(world->Chance(500) ? 5 : 50) {
  const auto find_locals = [](dl_phdr_info* program, size_t, void* self) {
    Threads& threads = *static_cast<Threads*>(self);
    for (const auto& segment : std::span(program->dlpi_phdr, program->dlpi_phnum)) {
      if (segment.p_type != PT_TLS) continue;
      // NOLINTNEXTLINE(performance-no-int-to-ptr): the loader gives addresses as numbers
      const auto* image = reinterpret_cast<const std::byte*>(program->dlpi_addr + segment.p_vaddr);
      threads.locals_ = {static_cast<std::byte*>(program->dlpi_tls_data), segment.p_memsz};
      threads.initial_locals_.assign(image, image + segment.p_filesz);
    }
    return 1;  // the program comes first; shared libraries hold no state across a wait
  };
  dl_iterate_phdr(find_locals, this);
  initial_locals_.resize(locals_.size());
  own_locals_.resize(locals_.size());
}

Threads::Thread* Threads::Start(NodeId node, std::function<void()> main) {
  if (idle_.empty()) idle_.push_back(std::make_unique<Fiber>());
  Thread* thread = &threads_.emplace_back(Thread{.owner = this,
                                                 .node = node,
                                                 .incarnation = world_.Incarnation(node),
                                                 .fiber = std::move(idle_.back()),
                                                 .locals = initial_locals_});
  idle_.pop_back();
  thread->fiber->Assign([this, thread, main = std::move(main)]() mutable {
    std::exchange(main, nullptr)();
    for (; !thread->at_exit.empty(); thread->at_exit.pop_back()) thread->at_exit.back()();
    thread->finished = true;
    WakeAll(thread);
  });
  Schedule(thread, world_.now() + Latency());
  return thread;
}

int64_t Threads::Latency() {
  return world_.Chance(late_permille_) ? world_.Between(1, world_.Chance(100) ? 20 : 3) : 0;
}

void Threads::Schedule(Thread* thread, int64_t at_ms) {
  world_.At(at_ms, [thread, turn = ++thread->turn] { thread->owner->Resume(thread, turn); });
}

void Threads::Resume(Thread* thread, uint64_t turn) {
  constexpr int64_t kThawPollMs = 25;  // a pause can be cut short
  const NodeId node = thread->node;
  if (thread->turn != turn || !world_.IsUp(node) || world_.Incarnation(node) != thread->incarnation) return;
  if (world_.IsPaused(node))
    return Schedule(thread,
                    std::min(world_.PausedUntil(node), world_.now() + kThawPollMs) + world_.Between(0, 2));
  current_ = thread;
  std::ranges::copy(locals_, own_locals_.begin());
  std::ranges::copy(thread->locals, locals_.begin());
  thread->fiber->Resume();
  std::ranges::copy(locals_, thread->locals.begin());
  std::ranges::copy(own_locals_, locals_.begin());
  current_ = nullptr;
  if (thread->finished) idle_.push_back(std::move(thread->fiber));
}

bool Threads::Wait(const void* key, int64_t until_ms) {
  Thread* const thread = current_;
  CAIRN_CHECK(thread != nullptr, "an event of the world must not wait");
  waiting_[key].push_back(thread);
  if (until_ms != kForever) Schedule(thread, until_ms);
  const int error = errno;
  thread->fiber->Suspend();
  errno = error;
  return std::erase(waiting_[key], thread) == 0;
}

void Threads::Sleep(int64_t duration_ms) { Wait(this, world_.now() + duration_ms); }

void Threads::MaybeYield() {
  if (freeze_.thread == current_ && freeze_.points-- == 0) {
    freeze_.thread = nullptr;
    world_.CountFault("a client froze inside a call");
    world_.Pause(current_->node, freeze_.duration_ms);
    return Sleep(0);
  }
  if (world_.Chance(yield_permille_)) Sleep(Latency());
}

void Threads::WakeOne(const void* key) {
  const auto found = waiting_.find(key);
  if (found == waiting_.end() || found->second.empty()) return;
  const auto chosen = found->second.begin() + world_.Between(0, std::ssize(found->second) - 1);
  Schedule(*chosen, world_.now() + Latency());
  found->second.erase(chosen);
}

void Threads::WakeAll(const void* key) {
  const auto found = waiting_.find(key);
  if (found == waiting_.end()) return;
  for (Thread* thread : found->second) Schedule(thread, world_.now() + Latency());
  found->second.clear();
}

}  // namespace cairn::sim
