#include "s3/wire/errors.h"

#include <fmt/format.h>

#include <charconv>

namespace cairn::s3 {
namespace {

// "S3 404 NoSuchKey: text"
constexpr std::string_view kErrorMark = "S3 ";
constexpr size_t kErrorCodeAt = kErrorMark.size() + 4;

bool IsRefusal(const Status& status) {
  return status.code() == StatusCode::kFailedPrecondition && status.message().starts_with(kErrorMark);
}

}  // namespace

Status Refuse(Error error, std::string_view message) {
  return {StatusCode::kFailedPrecondition,
          fmt::format("{}{} {}: {}", kErrorMark, error.http_status, error.code, message)};
}

Error ErrorOf(const Status& status) {
  if (const std::string_view text = status.message(); IsRefusal(status)) {
    Error error{text.substr(kErrorCodeAt, text.find(':') - kErrorCodeAt)};
    (void)std::from_chars(text.begin() + kErrorMark.size(), text.end(), error.http_status);
    return error;
  }
  switch (status.code()) {
    case StatusCode::kAccessDenied:
    case StatusCode::kNotPermitted:
    case StatusCode::kReadOnly:
      return kAccessDenied;
    case StatusCode::kNotDirectory:
    case StatusCode::kIsDirectory:
      return kObjectNameConflict;
    case StatusCode::kQuotaExceeded:
      return kQuotaExceeded;
    case StatusCode::kNoSpace:
      return kInsufficientStorage;
    case StatusCode::kFileTooLarge:
      return kEntityTooLarge;
    case StatusCode::kConflict:
    case StatusCode::kResourceExhausted:
      return kSlowDown;
    case StatusCode::kUnavailable:
    case StatusCode::kTimeout:
    case StatusCode::kNoQuorum:
    case StatusCode::kLeaseLost:
    case StatusCode::kStaleHandle:
    case StatusCode::kInterrupted:
    case StatusCode::kCancelled:
    case StatusCode::kBusy:
      return kServiceUnavailable;
    default:
      return kInternalError;
  }
}

std::string MessageOf(const Status& status) {
  if (status.code() == StatusCode::kQuotaExceeded)
    return status.message() +
           "; a new object needs room beside its parts and beside the one that it replaces";
  if (status.code() == StatusCode::kDamaged)
    return status.message() + "; an administrator can run `cairn loss list`";
  return IsRefusal(status) ? status.message().substr(status.message().find(':') + 2) : status.message();
}

}  // namespace cairn::s3
