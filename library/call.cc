#include "library/call.h"

#include <cairn/cairn.h>
#include <pthread.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <exception>
#include <new>
#include <system_error>

#include "common/escape.h"

namespace cairn::library {
namespace {

constexpr size_t kMaxTextBytes = 4096;

// Of fixed size, so that running out of memory can be reported.
thread_local std::array<char, 2048> last_error{};

struct CancelRule {
  const volatile int* flag = nullptr;
  int64_t limit_ms = 0;
  std::chrono::steady_clock::time_point deadline;  // of the present call
  bool fired = false;
};
thread_local CancelRule cancel_rule;

bool CallIsCancelled() {
  CancelRule& rule = cancel_rule;
  return rule.fired |= (rule.flag != nullptr && __atomic_load_n(rule.flag, __ATOMIC_RELAXED) != 0) ||
                       (rule.limit_ms > 0 && std::chrono::steady_clock::now() >= rule.deadline);
}

int Fail(int error, std::string_view message) noexcept {
  size_t length = 0;
  const auto add = [&length](std::string_view part) {
    length += part.copy(&last_error[length], part.size());
  };
  if (message.size() >= last_error.size()) {
    // The reason follows the path, so the middle goes.
    constexpr size_t kKept = 1000;
    const auto character_at = [&message](size_t at) {
      for (int step = 0; step < 3 && (static_cast<unsigned char>(message[at]) & 0xC0) == 0x80; ++step) ++at;
      return at;
    };
    add(message.substr(0, character_at(kKept)));
    add("...");
    message.remove_prefix(character_at(message.size() - kKept));
  }
  add(message);
  last_error[length] = '\0';
  return -error;
}

// A mount reports most of these as EIO, or with a number that has another meaning too.
int ErrorNumber(StatusCode code) {
  switch (code) {
    case StatusCode::kConflict:
      return CAIRN_ECONFLICT;
    case StatusCode::kMayHaveCommitted:
      return CAIRN_EUNKNOWN;
    case StatusCode::kCursorExpired:
      return CAIRN_EEXPIRED;
    case StatusCode::kTrimmed:
      return CAIRN_ETRIMMED;
    case StatusCode::kWouldBlock:
      return EBUSY;
    case StatusCode::kResourceExhausted:
      return ENOBUFS;
    case StatusCode::kInterrupted:
      return ECANCELED;
    case StatusCode::kTimeout:
      return ETIMEDOUT;
    case StatusCode::kUnavailable:
      return EHOSTUNREACH;
    default:
      return StatusCodeToErrno(code);
  }
}

Status BadArgument(std::string_view name, const std::string& why) {
  return {StatusCode::kInvalidArgument, "argument '" + std::string(name) + "' " + why};
}

}  // namespace

int Outcome(const Status& status) {
  if (status.ok()) return 0;
  const int error = ErrorNumber(status.code());
  std::string message = EscapeLine(status.message());
  if (message.empty() || message.ends_with(": ")) message += std::generic_category().message(error);
  if (status.code() == StatusCode::kInterrupted && !cancel_rule.fired)
    message += " (the handle was closed during the call)";
  return Fail(error, message);
}

int OutcomeOfException() noexcept {
  try {
    throw;
  } catch (const std::bad_alloc&) {
    return Fail(ENOMEM, "out of memory");
  } catch (const std::system_error& error) {
    if (error.code() != std::errc::resource_unavailable_try_again) return Fail(EIO, error.what());
    return Fail(ENOBUFS, "cannot start a thread; raise `ulimit -u`");
  } catch (const std::exception& error) {
    return Fail(EIO, error.what());
  } catch (...) {
    return Fail(EIO, "internal error");
  }
}

client::InterruptScope CancelScope() {
  cancel_rule.fired = false;
  cancel_rule.deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(cancel_rule.limit_ms);
  return client::InterruptScope(CallIsCancelled);
}

Status CheckNotCancelled() {
  return CallIsCancelled() ? Status(StatusCode::kInterrupted, "interrupted") : Status::Ok();
}

NoCancellation::NoCancellation() { pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &before_); }

NoCancellation::~NoCancellation() { pthread_setcancelstate(before_, nullptr); }

Status CheckPointer(const void* pointer, std::string_view name) {
  return pointer == nullptr ? BadArgument(name, "is NULL") : Status::Ok();
}

Status CheckBuffer(const void* pointer, size_t size, std::string_view name) {
  if (size > PTRDIFF_MAX) return BadArgument(name, "has a negative size");
  return size == 0 ? Status::Ok() : CheckPointer(pointer, name);
}

Status CheckFlags(uint32_t flags, uint32_t allowed) {
  if ((flags & ~allowed) == 0) return Status::Ok();
  return BadArgument("flags", "contains " + std::to_string(flags & ~allowed) +
                                  ", which this call does not take; see the CAIRN_ flags in cairn.h");
}

Status CheckMode(uint32_t mode) { return mode > 07777 ? BadArgument("mode", "exceeds 07777") : Status::Ok(); }

Result<std::string> TextArgument(const char* text, std::string_view name) {
  CAIRN_RETURN_IF_ERROR(CheckPointer(text, name));
  const size_t length = strnlen(text, kMaxTextBytes + 1);
  if (length == 0) return BadArgument(name, "is empty");
  if (length > kMaxTextBytes) {
    return Status(StatusCode::kNameTooLong, BadArgument(name, "is longer than 4096 bytes").message());
  }
  return std::string(text, length);
}

Result<std::string> PathArgument(const char* path, std::string_view name) {
  CAIRN_ASSIGN_OR_RETURN(std::string text, TextArgument(path, name));
  if (std::string_view(path).starts_with("cairn:/"))
    return BadArgument(name, "is a URL; give a path within the cluster, such as /data");
  if (*path != '/') text.insert(text.begin(), '/');
  return text;
}

Status AtPath(const Status& status, const std::string& path) {
  return status.ok() ? status : status.WithContextOnce(path);
}

}  // namespace cairn::library

const char* cairn_last_error(void) { return cairn::library::last_error.data(); }

void cairn_cancel_when(const volatile int* flag, int64_t limit_ms) {
  cairn::library::cancel_rule = {.flag = flag, .limit_ms = cairn::library::TimeoutArgument(limit_ms)};
}
