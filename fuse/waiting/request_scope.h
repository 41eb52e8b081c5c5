// The context in which a kernel request calls the client. Its waits share one timeout, end when the sender
// dies or the mount stops, and appear in `cairn mount status`.
//
// Thread-safety: belongs to the thread that made it.
#pragma once

#include <cstdint>
#include <utility>

#include "client/client.h"
#include "client/interrupt.h"
#include "fuse/requests_in_progress.h"

struct fuse_req;

namespace cairn::fuse {

class FileSystem;

// How long a close waits when nobody will see its result. The data stays buffered and is sent later.
inline constexpr int64_t kUnobservedCloseNanos = 10 * kNanosPerSecond;

class RequestScope {
 public:
  // The operation is named after the function that serves it.
  explicit RequestScope(fuse_req* req, const char* operation = __builtin_FUNCTION());
  // Continues a request that another thread handed on.
  RequestScope(fuse_req* req, RequestsInProgress::Scope progress);
  ~RequestScope();
  RequestScope(const RequestScope&) = delete;
  RequestScope& operator=(const RequestScope&) = delete;

  // The request stays in the status until the result is destroyed. This thread must not wait after that.
  RequestsInProgress::Scope HandOn();
  // Call before waiting for anything after the reply, which frees the request.
  void Replied() { req_ = nullptr; }
  // Call before replying with an error.
  static void NoteFailure(fuse_req* req);

 private:
  bool Interrupted() const;

  FileSystem& fs_;
  fuse_req* req_;
  RequestScope* const outer_;
  RequestsInProgress::Scope progress_;
  const RequestsInProgress::Request request_;
  const int64_t inherited_ms_;
  mutable client::CallScope call_;  // the client updates it
  const client::InterruptScope interrupt_;
};

}  // namespace cairn::fuse
