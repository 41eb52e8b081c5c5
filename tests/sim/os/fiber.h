// A stack of its own for code that blocks, on the thread of the simulation. Switches are announced to the
// address and thread sanitizers. A fiber can be used again once its work has returned.
//
// Thread-safety: none; a fiber stays on the thread that made it.
#pragma once

#include <ucontext.h>

#include <csetjmp>
#include <cstddef>
#include <functional>

namespace cairn::sim {

class Fiber {
 public:
  Fiber();
  // Precondition: idle. A suspended stack would never be unwound.
  ~Fiber();
  Fiber(const Fiber&) = delete;
  Fiber& operator=(const Fiber&) = delete;

  bool idle() const { return !work_; }
  // The next Resume starts `work`. Precondition: idle.
  void Assign(std::function<void()> work);
  // Runs the work until it suspends or returns. May be called from another fiber.
  void Resume();
  // Called by the work: returns from Resume.
  void Suspend();

 private:
  static void Main();
  void NoteEntered(void* fake_stack);

  void* const stack_;
  std::function<void()> work_;
  ucontext_t context_{};
  bool started_ = false;
  jmp_buf position_{};
  jmp_buf caller_{};
  struct {
    const void* caller_stack = nullptr;
    size_t caller_stack_bytes = 0;
    void* fiber = nullptr;
    void* caller = nullptr;
  } sanitizer_;
};

}  // namespace cairn::sim
