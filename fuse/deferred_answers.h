// Requests that wait for the write quorum without a thread: close and small direct writes, while several programs are at work
// (docs/design/mount.md).
//
// The thread at the device hands the bytes over and reads on. Whoever receives the confirmation answers the kernel. What does not simply
// succeed, and soon, goes on in a helper thread as any request does, with its errors, time limits and interruption.
//
//   deferred.Defer(req, scope, [&](auto done) { client.FlushThen(handle, done); }, reply)
//   deferred.SendUnless(another request is there)     before the device is read again: the client holds the messages until then
//   deferred.Send()                                   before anything that may take time
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <mutex>

#include "client/client.h"
#include "fuse/helper_threads.h"

struct fuse_req;

namespace cairn::fuse {

class RequestScope;

class DeferredAnswers {
 public:
  static constexpr size_t kMost = 64;  // each can have a helper, so that none waits behind another
  static constexpr int kMostHeld = 8;  // the first is held up by the work on the others

  // Answers the kernel, and returns true. May return false if it would have to wait for that, and is then called again.
  using Reply = std::function<bool(const Status&, bool may_wait)>;

  explicit DeferredAnswers(client::Client& client) : client_(client) {}
  // False: there are too many, and nothing was done. Otherwise `req` may be gone when this returns.
  bool Defer(fuse_req* req, RequestScope& scope, const std::function<void(client::Confirmed)>& hand_over, Reply reply);

  template <typename Predicate>
  void SendUnless(const Predicate& more_may_come) {
    if (const int held = held_.load(); held != 0 && (held >= kMostHeld || !more_may_come())) Send();
  }
  void Send(client::Sender sender = client::Sender::kThisThread);

  // When no more requests come: returns when all are answered.
  void Finish();

 private:
  struct Answer;
  void End(Answer* answer);

  client::Client& client_;
  std::atomic<int> held_{0};
  std::mutex mu_;
  std::condition_variable none_open_;
  size_t open_ = 0;  // guarded by mu_

  HelperThreads threads_{kMost};  // ends first: its work uses the rest
};

}  // namespace cairn::fuse
