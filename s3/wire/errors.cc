#include "s3/wire/errors.h"

namespace cairn::s3 {

Status Refuse(Error error, std::string_view message) {
  return {StatusCode::kFailedPrecondition,
          std::string(message),
          {Cause::kS3Refusal, static_cast<uint32_t>(error.http_status), error.code}};
}

Error ErrorOf(const Status& status) {
  if (const ErrorDetail detail = status.detail(); detail.cause == Cause::kS3Refusal)
    return {detail.name, static_cast<int>(detail.number)};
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
    return status.message() + "; a new object needs room beside the one that it replaces";
  if (status.code() == StatusCode::kDamaged)
    return status.message() + "; an administrator can run `cairn loss list`";
  return status.message();
}

}  // namespace cairn::s3
