// The frame around each function of cairn.h: no exception leaves it, and a Status becomes a negative errno
// with a message for this thread.
//
// Thread-safety: any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>

#include "client/client.h"
#include "common/status.h"
#include "library/handle_table.h"

namespace cairn::library {

int Outcome(const Status& status);
template <typename Number>
Number Outcome(const Result<Number>& result) {
  return result.ok() ? *result : Outcome(result.status());
}
// Within a catch block.
int OutcomeOfException() noexcept;

// pthread_cancel would unwind through code that holds leases and queue positions.
class NoCancellation {
 public:
  NoCancellation();
  ~NoCancellation();

 private:
  int before_ = 0;
};

// Applies cairn_cancel_when to the waits of one call, and to long work that does not wait.
client::InterruptScope CancelScope();
Status CheckNotCancelled();

// `body` returns a Status, a Result<int> or a Result<int64_t>.
template <typename Body>
auto Call(const Body& body) noexcept -> decltype(Outcome(body())) {
  const NoCancellation no_cancellation;
  try {
    const client::InterruptScope cancellable = CancelScope();
    return Outcome(body());
  } catch (...) {
    return OutcomeOfException();
  }
}

// The same for a `body` that takes the object behind a handle.
template <typename T, typename Body>
auto CallOn(int64_t handle, const Body& body) noexcept {
  return Call([&]() -> std::invoke_result_t<Body, T&> {
    CAIRN_ASSIGN_OR_RETURN(Object* const object, HandleTable::Get().Enter(handle, T::kKind));
    const Entered entered(object);
    const client::InterruptScope interrupt([object] { return object->closing(); });
    return body(static_cast<T&>(*object));
  });
}

// Checks of arguments. `name` is the parameter's name in cairn.h.
Status CheckPointer(const void* pointer, std::string_view name);
Status CheckBuffer(const void* pointer, size_t size, std::string_view name);
Status CheckFlags(uint32_t flags, uint32_t allowed);
Status CheckMode(uint32_t mode);
// Not empty and at most 4096 bytes.
Result<std::string> TextArgument(const char* text, std::string_view name);
// The same, made absolute.
Result<std::string> PathArgument(const char* path, std::string_view name = "path");

// -1, for no limit, also stands for timeouts that would overflow in nanoseconds.
inline int64_t TimeoutArgument(int64_t timeout_ms) {
  return timeout_ms < 0 || timeout_ms > int64_t{1} << 40 ? -1 : timeout_ms;
}

// Names the path in an error, unless the message starts with it already.
Status AtPath(const Status& status, const std::string& path);
template <typename T>
Result<T> AtPath(Result<T> result, const std::string& path) {
  if (!result.ok()) return AtPath(result.status(), path);
  return result;
}

}  // namespace cairn::library
