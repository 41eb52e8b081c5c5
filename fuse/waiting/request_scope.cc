#include "fuse/waiting/request_scope.h"

#include <string_view>

#include "fuse/file_system.h"
#include "fuse/interruption.h"
#include "fuse/kernel_protocol.h"

namespace cairn::fuse {
namespace {

constexpr int64_t kSlowRequestNanos = 40 * kNanosPerMilli;
constexpr int64_t kKilledCallerNanos = 200 * kNanosPerMilli;
// A fatal signal cannot be told from a handled one if the sender is outside the mount's PID namespace.
constexpr int64_t kAnySignalNanos = 30 * kNanosPerSecond;

thread_local RequestScope* current_request = nullptr;

const char* AwaitedName(client::Awaited awaited) {
  switch (awaited) {
    case client::Awaited::kMaster:
      return "the master";
    case client::Awaited::kChunkservers:
      return "chunkservers";
    case client::Awaited::kLease:
      return "a lease";
    case client::Awaited::kOtherCall:
      break;
  }
  return "another call";
}

}  // namespace

RequestScope::RequestScope(fuse_req* req, const char* operation)
    : RequestScope(req, {FileSystemOf(req).requests(), operation, fuse_req_ctx(req)->pid}) {}

RequestScope::RequestScope(fuse_req* req, RequestsInProgress::Scope progress)
    : fs_(FileSystemOf(req)),
      req_(req),
      outer_(std::exchange(current_request, this)),
      progress_(std::move(progress)),
      request_(progress_.request()),
      inherited_ms_(fs_.kernel_retries().InheritedMs(request_.thread, request_.operation, request_.since_ns)),
      call_(inherited_ms_),
      interrupt_([this] { return Interrupted(); },
                 [this] {
                   fs_.calls().NoteWait(ServedRequest(), AwaitedName(call_.awaited()));
                   LetOthersRead();
                 }) {}

RequestsInProgress::Scope RequestScope::HandOn() {
  fs_.calls().NoteWait(ServedRequest(), AwaitedName(client::Awaited::kChunkservers));
  return std::move(progress_);
}

RequestScope::~RequestScope() { current_request = outer_; }

void RequestScope::NoteFailure(fuse_req* req) {
  const RequestScope* scope = current_request;
  // Time is inherited only once, or a program that retries would never get a full timeout again.
  if (scope == nullptr || scope->req_ != req || scope->call_.failed_ms() == 0 || scope->inherited_ms_ != 0)
    return;
  scope->fs_.kernel_retries().NoteTimeout(scope->request_.thread, scope->request_.operation,
                                          scope->call_.failed_ms(), scope->fs_.NowNanos());
}

bool RequestScope::Interrupted() const {
  const int64_t now = fs_.NowNanos();
  const int64_t waited_ns = now - request_.since_ns;
  if (waited_ns < kSlowRequestNanos) return false;
  if (fs_.WaitsEnded()) return true;
  if (req_ == nullptr) return waited_ns >= kUnobservedCloseNanos;
  progress_.SetAwaited(AwaitedName(call_.awaited()));
  const bool signalled = fuse_req_interrupted(req_) != 0;
  if (request_.thread == 0) return signalled && waited_ns >= kAnySignalNanos;
  if (signalled && FatalSignalPending(request_.thread)) return true;
  const CallerWatch::Fate fate = fs_.callers().Check(request_.thread, now);
  // In a healthy cluster, even a killed process's last writes are confirmed before it is gone.
  if (fate == CallerWatch::Fate::kKilled) return waited_ns >= kKilledCallerNanos;
  if (fate == CallerWatch::Fate::kUnmounting) {
    const std::string_view operation = request_.operation;
    return waited_ns >= kNanosPerSecond && (operation == "GetAttr" || operation == "StatFs");
  }
  return fate == CallerWatch::Fate::kExiting && waited_ns >= kUnobservedCloseNanos;
}

}  // namespace cairn::fuse
