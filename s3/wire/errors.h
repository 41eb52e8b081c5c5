// S3's errors, carried by a Status so that they pass through the same code as the cluster's.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>

#include "common/status.h"

namespace cairn::s3 {

struct Error {
  std::string_view code;
  int http_status = 0;
};

inline constexpr Error kAccessDenied{"AccessDenied", 403};
inline constexpr Error kAccessForbidden{"AccessForbidden", 403};
inline constexpr Error kAuthorizationHeaderMalformed{"AuthorizationHeaderMalformed", 400};
inline constexpr Error kAuthorizationQueryParametersError{"AuthorizationQueryParametersError", 400};
inline constexpr Error kBadDigest{"BadDigest", 400};
inline constexpr Error kBucketAlreadyExists{"BucketAlreadyExists", 409};
inline constexpr Error kBucketNotEmpty{"BucketNotEmpty", 409};
inline constexpr Error kConditionalRequestConflict{"ConditionalRequestConflict", 409};
inline constexpr Error kEntityTooLarge{"EntityTooLarge", 400};
inline constexpr Error kEntityTooSmall{"EntityTooSmall", 400};
inline constexpr Error kIncompleteBody{"IncompleteBody", 400};
inline constexpr Error kInsufficientStorage{"InsufficientStorage", 507};
inline constexpr Error kInternalError{"InternalError", 500};
inline constexpr Error kInvalidAccessKeyId{"InvalidAccessKeyId", 403};
inline constexpr Error kInvalidArgument{"InvalidArgument", 400};
inline constexpr Error kInvalidBucketName{"InvalidBucketName", 400};
inline constexpr Error kInvalidDigest{"InvalidDigest", 400};
inline constexpr Error kInvalidPartOrder{"InvalidPartOrder", 400};
inline constexpr Error kInvalidPart{"InvalidPart", 400};
inline constexpr Error kInvalidPolicyDocument{"InvalidPolicyDocument", 400};
inline constexpr Error kInvalidRange{"InvalidRange", 416};
inline constexpr Error kInvalidRequest{"InvalidRequest", 400};
inline constexpr Error kInvalidTag{"InvalidTag", 400};
inline constexpr Error kInvalidURI{"InvalidURI", 400};
inline constexpr Error kKeyTooLongError{"KeyTooLongError", 400};
inline constexpr Error kMalformedPOSTRequest{"MalformedPOSTRequest", 400};
inline constexpr Error kMalformedPolicy{"MalformedPolicy", 400};
inline constexpr Error kMalformedXML{"MalformedXML", 400};
inline constexpr Error kMaxMessageLengthExceeded{"MaxMessageLengthExceeded", 400};
inline constexpr Error kMetadataTooLarge{"MetadataTooLarge", 400};
inline constexpr Error kMethodNotAllowed{"MethodNotAllowed", 405};
inline constexpr Error kMissingContentLength{"MissingContentLength", 411};
inline constexpr Error kNoSuchBucketPolicy{"NoSuchBucketPolicy", 404};
inline constexpr Error kNoSuchBucket{"NoSuchBucket", 404};
inline constexpr Error kNoSuchCORSConfiguration{"NoSuchCORSConfiguration", 404};
inline constexpr Error kNoSuchKey{"NoSuchKey", 404};
inline constexpr Error kNoSuchLifecycleConfiguration{"NoSuchLifecycleConfiguration", 404};
inline constexpr Error kNoSuchTagSet{"NoSuchTagSet", 404};
inline constexpr Error kNoSuchUpload{"NoSuchUpload", 404};
inline constexpr Error kNoSuchVersion{"NoSuchVersion", 404};
inline constexpr Error kNotImplemented{"NotImplemented", 501};
inline constexpr Error kObjectNameConflict{"ObjectNameConflict", 409};
inline constexpr Error kPreconditionFailed{"PreconditionFailed", 412};
inline constexpr Error kQuotaExceeded{"QuotaExceeded", 403};
inline constexpr Error kRequestHeaderSectionTooLarge{"RequestHeaderSectionTooLarge", 400};
inline constexpr Error kRequestTimeTooSkewed{"RequestTimeTooSkewed", 403};
inline constexpr Error kRequestTimeout{"RequestTimeout", 400};
inline constexpr Error kServiceUnavailable{"ServiceUnavailable", 503};
inline constexpr Error kSignatureDoesNotMatch{"SignatureDoesNotMatch", 403};
inline constexpr Error kSlowDown{"SlowDown", 503};
inline constexpr Error kXAmzContentSHA256Mismatch{"XAmzContentSHA256Mismatch", 400};

Status Refuse(Error error, std::string_view message);
// Of any failure.
Error ErrorOf(const Status& status);
std::string MessageOf(const Status& status);
inline bool Is(const Status& status, Error error) {
  return !status.ok() && ErrorOf(status).code == error.code;
}

}  // namespace cairn::s3
