// Status and Result<T>: how every fallible function of Cairn answers.
//
// A code exists only where some caller acts differently on it. File-system codes map one to one to an errno
// at the FUSE and CLI edge (StatusCodeToErrno, the only such table); the others steer retries and recovery
// inside the system. The message is for a person: what failed, with the numbers, and what to do next.
//
// Thread-safety: values; use as any value type.
#pragma once

#include <cstdint>
#include <new>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>

#include "common/check.h"

namespace cairn {

// Travels on the wire and in the session result table: do not change the values.
enum class StatusCode : uint16_t {
  kOk = 0,
  // File-system outcomes.
  kNotFound = 1,         // ENOENT
  kAlreadyExists = 2,    // EEXIST
  kNotDirectory = 3,     // ENOTDIR
  kIsDirectory = 4,      // EISDIR
  kNotEmpty = 5,         // ENOTEMPTY
  kAccessDenied = 6,     // EACCES
  kNotPermitted = 7,     // EPERM
  kInvalidArgument = 8,  // EINVAL
  kNameTooLong = 9,      // ENAMETOOLONG
  kFileTooLarge = 10,    // EFBIG
  kNoSpace = 11,         // ENOSPC
  kQuotaExceeded = 12,   // EDQUOT
  kTooManyLinks = 13,    // EMLINK
  kCrossDevice = 14,     // EXDEV
  kLoop = 15,            // ELOOP
  kNoAttribute = 16,     // ENODATA
  kBufferTooSmall = 17,  // ERANGE
  kArgumentTooBig = 18,  // E2BIG
  kNotSupported = 19,    // EOPNOTSUPP
  kReadOnly = 20,        // EROFS
  kBusy = 21,            // EBUSY
  kInterrupted = 22,     // EINTR
  kBadHandle = 23,       // EBADF
  kStaleHandle = 24,     // ESTALE: the inode is gone
  kWouldBlock = 25,      // EAGAIN
  kDeadlock = 26,        // EDEADLK
  kOverflow = 27,        // EOVERFLOW
  kNeedGroups =
      28,  // master: the decision depends on supplementary groups; ask again with them (never reaches users)
  kNoLocks = 30,  // ENOLCK: the bound on locks of one session
  // System outcomes.
  kIoError = 40,  // EIO: a disk or an internal failure; the message says which
  kCorrupt = 41,  // EIO: a checksum did not match
  kUnavailable =
      42,  // EIO when it reaches a user: the peer cannot be reached or is starting; retry elsewhere or later
  kTimeout = 43,   // EIO when it reaches a user: no answer in time; the outcome is unknown
  kNoQuorum = 44,  // EIO: fewer confirmations than the policy requires; the message names who did not confirm
  kStaleReplica = 45,        // the replica does not carry the stamp that was asked for
  kFenced = 46,              // the epoch is below the replica's promise: the caller's lease is over
  kSequenceGap = 47,         // the mutation is not the replica's next one
  kUnknownChunk = 48,        // no such chunk here
  kDeleted = 49,             // a tombstone is recorded here
  kLeaseLost = 50,           // the session or the lease ended; reopen
  kSessionUnknown = 51,      // the master does not know this session: start a new one
  kMayHaveCommitted = 52,    // the outcome of a mutation is unknown and cannot be asked for any more
  kWrongCluster = 53,        // cluster id, server id or disk id do not match
  kVersionMismatch = 54,     // wire or format version not supported
  kMalformed = 55,           // a message or record could not be decoded
  kResourceExhausted = 56,   // a bound was reached (queue, connections, memory): slow down and retry
  kCancelled = 57,           // shut down or withdrawn by the caller
  kDamaged = 58,             // EIO: the chunk waits for members that hold its data; see `cairn chunk explain`
  kFailedPrecondition = 59,  // the request does not fit the present state; the message says why
  kCapabilityExpired = 60,   // a chunkserver wants a fresh capability: get one and ask again
  kConflict = 61,            // EAGAIN: a precondition of a transaction does not hold; nothing has changed
  kCursorExpired = 62,       // ESTALE: the change feed no longer has what follows the cursor
  kTrimmed = 63,             // ESTALE: a record file no longer has the offset
  kSealed = 64,              // ESHUTDOWN: a record file takes no more records
};

// Stable lower-case name of a code, for example "no_quorum".
std::string_view StatusCodeName(StatusCode code);
// The errno that applications see for a code. kOk gives 0.
int StatusCodeToErrno(StatusCode code);
// Whether a number received from a peer is one of the codes above.
bool IsKnownStatusCode(uint32_t value);

// Tells apart failures that share a code. Released programs see the code, so it cannot be split.
// Travels on the wire: do not change the values.
enum class Cause : uint16_t {
  kNone = 0,
  kUnknownRequest = 1,   // the master is older than the request
  kStepFailed = 2,       // a transaction was refused; `number` is the step, counted from 1
  kNotRenewed = 3,       // the caller's certificate has expired
  kNoLeader = 4,         // no master leads, so nothing was done
  kNeedsAdminToken = 5,  // the administrator's token would lift the refusal
  kEtcdLost = 6,         // etcd lacks changes that a master has applied
  kOtherLog = 7,         // etcd holds another log than the master's store has followed
  kAddressInUse = 8,     // another socket listens there
  kLostInHandshake = 9,  // the peer hung up during the TLS handshake
  kOwnMasterDown = 10,   // the master that would give this machine an identity does not answer
  kS3Refusal = 11,       // `number` is the HTTP status, and `name` the S3 error code
};

// What callers may decide by, besides the code. They never decide by the message.
struct ErrorDetail {
  Cause cause = Cause::kNone;
  uint32_t number = 0;
  std::string_view name;  // a literal
};

// Success costs two words. All that an error needs is out of line, since nearly every function handles one.
class [[nodiscard]] Status {
 public:
  Status() = default;
  // Cold: the compiler moves the code that words an error out of the way of the rest (docs/development/building.md).
  [[gnu::cold]] Status(StatusCode code, std::string message);
  [[gnu::cold]] Status(StatusCode code, const char* message);
  [[gnu::cold]] Status(StatusCode code, std::string message, ErrorDetail detail);
  Status(const Status& other) : code_(other.code_), error_(other.error_ ? Copy(other.error_) : nullptr) {}
  Status(Status&& other) noexcept : code_(other.code_), error_(other.error_) { other.error_ = nullptr; }
  Status& operator=(Status other) noexcept {
    code_ = other.code_;
    std::swap(error_, other.error_);
    return *this;
  }
  ~Status() {
    if (error_ != nullptr) Free(error_);
  }
  static Status Ok() { return {}; }

  bool ok() const { return code_ == StatusCode::kOk; }
  StatusCode code() const { return code_; }
  const std::string& message() const noexcept;
  ErrorDetail detail() const noexcept;
  Cause cause() const { return detail().cause; }
  // "no_quorum: write refused: ..." or "ok".
  [[gnu::cold]] std::string ToString() const;
  // The same status with `context + ": "` before its message.
  [[gnu::cold]] Status WithContext(std::string_view context) const;
  // The same, unless the message already begins so.
  [[gnu::cold]] Status WithContextOnce(std::string_view context) const;

 private:
  struct Error;
  static Error* Copy(const Error* error);
  static void Free(Error* error) noexcept;

  StatusCode code_ = StatusCode::kOk;
  Error* error_ = nullptr;  // owned
};

// A Status from errno: "open /data/x: No space left on device"; ENOSPC, ENOENT, EACCES, EEXIST, EPERM keep
// their code, everything else becomes kIoError.
[[gnu::cold]] Status ErrnoStatus(int error, std::string_view what);

namespace internal {
[[noreturn, gnu::cold]] void NoValue(const Status& error);
}  // namespace internal

// A plain union, because a std::variant for each of several hundred types is slow to compile.
template <typename T>
class [[nodiscard]] Result {
 public:
  Result(T value) : value_(std::move(value)) {}        // NOLINT(google-explicit-constructor)
  [[gnu::cold]] Result(Status status) : status_(std::move(status)) {  // NOLINT(google-explicit-constructor)
    CAIRN_CHECK(!ok(), "a Result made from a Status needs an error");
  }
  Result(const Result& other) requires std::is_copy_constructible_v<T> : status_(other.status_) {
    if (ok()) new (&value_) T(other.value_);
  }
  Result(Result&& other) noexcept : status_(std::move(other.status_)) {
    if (ok()) new (&value_) T(std::move(other.value_));
  }
  Result& operator=(Result other) noexcept {
    if (ok()) value_.~T();
    status_ = std::move(other.status_);
    if (ok()) new (&value_) T(std::move(other.value_));
    return *this;
  }
  ~Result() {
    if (ok()) value_.~T();
  }

  bool ok() const { return status_.ok(); }
  Status status() const { return status_; }
  StatusCode code() const { return status_.code(); }

  // Precondition: ok().
  T& value() & { return NeedValue(), value_; }
  const T& value() const& { return NeedValue(), value_; }
  T&& value() && { return std::move(value()); }
  T& operator*() & { return value(); }
  const T& operator*() const& { return value(); }
  T&& operator*() && { return std::move(*this).value(); }
  T* operator->() { return &value(); }
  const T* operator->() const { return &value(); }

 private:
  void NeedValue() const {
    if (!ok()) internal::NoValue(status_);
  }

  Status status_;
  union {
    T value_;  // alive if ok(); a moved-from Status keeps its code
  };
};

}  // namespace cairn

#define CAIRN_CONCAT_INNER(a, b) a##b
#define CAIRN_CONCAT(a, b) CAIRN_CONCAT_INNER(a, b)
// Returns the error of a Status expression to the caller.
#define CAIRN_RETURN_IF_ERROR(expression)        \
  do {                                           \
    ::cairn::Status cairn_status = (expression); \
    if (!cairn_status.ok()) [[unlikely]]         \
      return cairn_status;                       \
  } while (false)
// CAIRN_ASSIGN_OR_RETURN(auto x, F()): assigns the value of a Result or returns its error.
#define CAIRN_ASSIGN_OR_RETURN(target, expression) \
  CAIRN_ASSIGN_OR_RETURN_IMPL(CAIRN_CONCAT(cairn_result_, __LINE__), target, expression)
#define CAIRN_ASSIGN_OR_RETURN_IMPL(result, target, expression) \
  auto result = (expression);                                   \
  if (!result.ok()) [[unlikely]]                                \
    return result.status();                                     \
  target = std::move(result).value()
