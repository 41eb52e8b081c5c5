// Stops the mount's threads from reading requests, for a restart, and knows when those read are done. Unread
// requests stay queued in the kernel.
//
// A lock request may wait for days. It is withdrawn at the master instead; the gate swallows its EINTR and
// feeds the request in again when it opens, in this process or the next.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <deque>
#include <map>
#include <span>
#include <string>

#include "common/mutex.h"

namespace cairn::proto {
class KernelHandover;
}

namespace cairn::fuse {

class RequestGate {
 public:
  // From before a thread reads a request until it comes for the next. Waits while the gate is closed.
  class Pass {
   public:
    explicit Pass(RequestGate& gate);
    ~Pass() { --gate_.passes_; }
    Pass(const Pass&) = delete;
    Pass& operator=(const Pass&) = delete;

   private:
    RequestGate& gate_;
  };

  // Copies a withdrawn request to `buffer`, and returns its length; 0 if there is none.
  size_t TakeWithdrawn(std::span<char> buffer);
  void NoteRequest(std::string_view request);
  // Call before a reply. True: it must not be sent.
  bool Swallows(uint64_t unique, int error);
  // Call after it, whether it was sent or not.
  void NoteReply(uint64_t unique);
  void NoteInitReply(std::string_view reply);

  void SetClosed(bool closed) { closed_ = closed; }
  bool closed() const { return closed_; }
  // If nothing is under way but lock requests that may wait, prepares for their withdrawal.
  bool BeginWithdrawal();
  bool Quiet() const { return passes_ == 0 && unanswered_ == 0; }
  bool has_withdrawn() const { return any_withdrawn_; }

  void Export(proto::KernelHandover* record);
  void Import(const proto::KernelHandover& record);

 private:
  struct LockWait {
    std::string request;
    bool withdrawing = false;
  };

  std::atomic<bool> closed_{false};
  std::atomic<int> passes_{0};
  std::atomic<int64_t> unanswered_{0};
  std::atomic<bool> any_wait_{false};
  std::atomic<bool> any_withdrawn_{false};
  Mutex mu_;
  std::map<uint64_t, LockWait> waits_ CAIRN_GUARDED_BY(mu_);  // those that no signal has interrupted
  std::deque<std::string> withdrawn_ CAIRN_GUARDED_BY(mu_);
  std::string init_request_ CAIRN_GUARDED_BY(mu_);
  std::string init_reply_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::fuse
