// What a mount knows about the system call behind a Client::Write.
//
// The kernel may split one call into several writes, and does not pass on the flags of pwritev2(2). Both
// matter only to appends, and are costly to find out, so the client asks when it has to.
//
//   const WriteOriginScope scope(&origin);
//   client.Write(handle, offset, data, flags);
//
// Without a scope, every Write is a complete call.
//
// Thread-safety: an AppendCall is used from any thread, a WriteOrigin only by the thread that writes.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <utility>

#include "common/status.h"

namespace cairn::client {

// One appending system call. A file has at most one in progress per mount.
class AppendCall {
 public:
  virtual ~AppendCall() = default;
  // True once no further write will belong to this call.
  virtual bool AwaitEnd(std::chrono::nanoseconds timeout) = 0;
  // Never waits, and does not hurry the call. May notice the end late, so ask repeatedly.
  virtual bool SeemsEnded() { return AwaitEnd({}); }
  // As AwaitEnd, but true at once if the end could only be guessed from the time that passes.
  virtual bool AwaitVisibleEnd(std::chrono::nanoseconds timeout) { return AwaitEnd(timeout); }
};

class WriteOrigin {
 public:
  enum class Placement : uint8_t {
    kByDescriptor,  // O_APPEND decides
    kAtEnd,         // RWF_APPEND
    kAtOffset,      // RWF_NOAPPEND
    kHidden,        // the flags cannot be seen, so O_APPEND decides
    kAsynchronous,  // likewise, and asking again for this handle is pointless
    kPerhapsAtEnd,  // RWF_APPEND shows for this file, but may belong to a later call
  };

  virtual ~WriteOrigin() = default;
  // May wait, also for earlier writes of the same call.
  virtual Result<Placement> FindPlacement() = 0;
  // Called at most once, for an append. All writes of a call get the same object; null means that this is the
  // only one.
  virtual std::shared_ptr<AppendCall> JoinCall() = 0;
  // False: JoinCall may have taken several calls for one.
  virtual bool CallIsCertain() = 0;
  // Whether the write begins where the kernel would put one with RWF_APPEND, in a file that others change.
  virtual bool BeginsAtKernelSize() { return false; }
  // Whether hidden flags may be RWF_APPEND even on a handle that was never seen to use it.
  virtual bool SuspectsAppends() { return false; }
};

class WriteOriginScope {
 public:
  explicit WriteOriginScope(WriteOrigin* origin) : outer_(std::exchange(Slot(), origin)) {}
  ~WriteOriginScope() { Slot() = outer_; }
  WriteOriginScope(const WriteOriginScope&) = delete;
  WriteOriginScope& operator=(const WriteOriginScope&) = delete;

  // May be null.
  static WriteOrigin* Current() { return Slot(); }

 private:
  static WriteOrigin*& Slot() {
    thread_local WriteOrigin* origin = nullptr;
    return origin;
  }

  WriteOrigin* const outer_;
};

}  // namespace cairn::client
