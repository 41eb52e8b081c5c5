#include "tests/sim/os/fiber.h"

#include <sys/mman.h>

#include <utility>

#include "common/check.h"

// GCC defines macros; older versions of clang only answer __has_feature.
#ifdef __has_feature
#define CAIRN_HAS_FEATURE(name) __has_feature(name)
#else
#define CAIRN_HAS_FEATURE(name) 0
#endif

#if defined(__SANITIZE_ADDRESS__) || CAIRN_HAS_FEATURE(address_sanitizer)
#include <sanitizer/asan_interface.h>
#define CAIRN_IF_ASAN(...) __VA_ARGS__
#else
#define CAIRN_IF_ASAN(...)
#endif

#ifdef CAIRN_THREAD_SANITIZER
#include <sanitizer/tsan_interface.h>
#define CAIRN_IF_TSAN(...) __VA_ARGS__
#else
#define CAIRN_IF_TSAN(...)
#endif

namespace cairn::sim {
namespace {

constexpr size_t kStackBytes = size_t{512} << 10;
constexpr size_t kStackGuardBytes = size_t{64} << 10;  // a multiple of every page size

thread_local Fiber* resumed_fiber = nullptr;  // makecontext cannot pass a pointer

// Not swapcontext, which makes a system call. Only a fiber's first run needs `start`.
void SwitchContext(jmp_buf from, jmp_buf to, const ucontext_t* start, void* tsan_fiber) {
  if (_setjmp(from) != 0) return;
  CAIRN_IF_TSAN(__tsan_switch_to_fiber(tsan_fiber, 0));
  if (start != nullptr) setcontext(start);
  _longjmp(to, 1);
}

}  // namespace

Fiber::Fiber()
    : stack_(mmap(nullptr, kStackBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1,
                  0)) {
  CAIRN_CHECK(stack_ != MAP_FAILED, "no memory for the stack of a fiber");
  CAIRN_CHECK(mprotect(stack_, kStackGuardBytes, PROT_NONE) == 0);
  CAIRN_CHECK(getcontext(&context_) == 0);
  context_.uc_stack.ss_sp = stack_;
  context_.uc_stack.ss_size = kStackBytes;
  makecontext(&context_, &Main, 0);
  CAIRN_IF_TSAN(sanitizer_.fiber = __tsan_create_fiber(0));
}

Fiber::~Fiber() {
  CAIRN_CHECK(idle(), "a fiber is destroyed in the middle of its work");
  CAIRN_IF_ASAN(Resume());  // without work: frees the sanitizer's fake stack
  CAIRN_IF_ASAN(__asan_unpoison_memory_region(stack_, kStackBytes));
  CAIRN_IF_TSAN(__tsan_destroy_fiber(sanitizer_.fiber));
  munmap(stack_, kStackBytes);
}

void Fiber::Assign(std::function<void()> work) {
  CAIRN_CHECK(idle());
  work_ = std::move(work);
}

void Fiber::Main() {
  Fiber& self = *resumed_fiber;
  self.NoteEntered(nullptr);
  while (self.work_) {
    self.work_();
    self.work_ = nullptr;
    self.Suspend();
  }
  CAIRN_IF_ASAN(__sanitizer_start_switch_fiber(nullptr, self.sanitizer_.caller_stack,
                                               self.sanitizer_.caller_stack_bytes));
  _longjmp(self.caller_, 1);
}

void Fiber::Resume() {
  resumed_fiber = this;
  CAIRN_IF_ASAN(void* fake_stack = nullptr);
  CAIRN_IF_ASAN(__sanitizer_start_switch_fiber(&fake_stack, stack_, kStackBytes));
  CAIRN_IF_TSAN(sanitizer_.caller = __tsan_get_current_fiber());
  SwitchContext(caller_, position_, std::exchange(started_, true) ? nullptr : &context_, sanitizer_.fiber);
  CAIRN_IF_ASAN(__sanitizer_finish_switch_fiber(fake_stack, nullptr, nullptr));
}

void Fiber::Suspend() {
  void* fake_stack = nullptr;
  CAIRN_IF_ASAN(
      __sanitizer_start_switch_fiber(&fake_stack, sanitizer_.caller_stack, sanitizer_.caller_stack_bytes));
  SwitchContext(position_, caller_, nullptr, sanitizer_.caller);
  NoteEntered(fake_stack);
}

void Fiber::NoteEntered(void* fake_stack) {
  CAIRN_IF_ASAN(
      __sanitizer_finish_switch_fiber(fake_stack, &sanitizer_.caller_stack, &sanitizer_.caller_stack_bytes));
}

}  // namespace cairn::sim
