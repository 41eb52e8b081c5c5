#include "s3/api/routes.h"

#include <algorithm>

#include "common/input_text.h"
#include "s3/api/operations.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

using enum Route::Subject;

// The first that fits.
constexpr Route kRoutes[] = {
    {"ListBuckets", "GET", kService, "", "prefix max-buckets continuation-token bucket-region", ListBuckets},
    {"GetBucketCors", "GET", kBucket, "cors", "", GetBucketSetting},
    {"GetBucketLifecycle", "GET", kBucket, "lifecycle", "", GetBucketSetting},
    {"GetBucketPolicy", "GET", kBucket, "policy", "", GetBucketSetting},
    {"PutBucketCors", "PUT", kBucket, "cors", "", PutBucketSetting},
    {"PutBucketLifecycle", "PUT", kBucket, "lifecycle", "", PutBucketSetting},
    {"PutBucketPolicy", "PUT", kBucket, "policy", "", PutBucketSetting},
    {"DeleteBucketCors", "DELETE", kBucket, "cors", "", DeleteBucketSetting},
    {"DeleteBucketLifecycle", "DELETE", kBucket, "lifecycle", "", DeleteBucketSetting},
    {"DeleteBucketPolicy", "DELETE", kBucket, "policy", "", DeleteBucketSetting},
    {"GetBucketLocation", "GET", kBucket, "location", "", GetBucketLocation},
    {"GetBucketVersioning", "GET", kBucket, "versioning", "", GetBucketVersioning},
    {"GetBucketTagging", "GET", kBucket, "tagging", "", GetTagging},
    {"GetBucketAcl", "GET", kBucket, "acl", "", GetAcl},
    {"ListMultipartUploads", "GET", kBucket, "uploads",
     "prefix delimiter encoding-type max-uploads key-marker upload-id-marker", ListMultipartUploads},
    {"ListObjectVersions", "GET", kBucket, "versions",
     "prefix delimiter encoding-type max-keys key-marker version-id-marker", ListObjectVersions},
    {"ListObjectsV2", "GET", kBucket, "list-type",
     "prefix delimiter encoding-type max-keys continuation-token start-after fetch-owner metadata",
     ListObjectsV2},
    {"ListObjects", "GET", kBucket, "", "prefix delimiter encoding-type max-keys marker", ListObjects},
    {"HeadBucket", "HEAD", kBucket, "", "", HeadBucket},
    {"PutBucketTagging", "PUT", kBucket, "tagging", "", PutTagging},
    {"PutBucketAcl", "PUT", kBucket, "acl", "", PutAcl},
    {"CreateBucket", "PUT", kBucket, "", "", CreateBucket},
    {"DeleteObjects", "POST", kBucket, "delete", "", DeleteObjects},
    {"PostObject", "POST", kBucket, "", "", PostObject},
    {"DeleteBucketTagging", "DELETE", kBucket, "tagging", "", DeleteTagging},
    {"DeleteBucket", "DELETE", kBucket, "", "", DeleteBucket},
    {"GetObjectTagging", "GET", kObject, "tagging", "versionId", GetTagging},
    {"GetObjectAcl", "GET", kObject, "acl", "versionId", GetAcl},
    {"GetObjectAttributes", "GET", kObject, "attributes", "versionId", GetObjectAttributes},
    {"ListParts", "GET", kObject, "uploadId", "max-parts part-number-marker", ListParts},
    {"GetObject", "GET", kObject, "", "versionId partNumber", GetObject},
    {"HeadObject", "HEAD", kObject, "", "versionId partNumber", GetObject},
    {"PutObjectTagging", "PUT", kObject, "tagging", "versionId", PutTagging},
    {"PutObjectAcl", "PUT", kObject, "acl", "versionId", PutAcl},
    {"UploadPartCopy", "PUT", kObject, "uploadId", "partNumber", UploadPartCopy, true},
    {"UploadPart", "PUT", kObject, "uploadId", "partNumber", UploadPart},
    {"CopyObject", "PUT", kObject, "", "", CopyObject, true},
    {"PutObject", "PUT", kObject, "", "", PutObject},
    {"CreateMultipartUpload", "POST", kObject, "uploads", "", CreateMultipartUpload},
    {"CompleteMultipartUpload", "POST", kObject, "uploadId", "", CompleteMultipartUpload},
    {"DeleteObjectTagging", "DELETE", kObject, "tagging", "versionId", DeleteTagging},
    {"AbortMultipartUpload", "DELETE", kObject, "uploadId", "", AbortMultipartUpload},
    {"DeleteObject", "DELETE", kObject, "", "versionId", DeleteObject},
};

bool IsSupportedHeader(const Request& request, std::string_view name, std::string_view value) {
  constexpr std::string_view kPrefix = "x-amz-";
  constexpr std::string_view kKnown =
      "date content-sha256 decoded-content-length trailer sdk-checksum-algorithm tagging tagging-directive "
      "metadata-directive copy-source copy-source-range if-match-size if-match-last-modified-time "
      "mp-object-size object-attributes max-parts part-number-marker expected-bucket-owner "
      "source-expected-bucket-owner";
  constexpr std::string_view kWithoutEffect =
      "api-version bypass-governance-retention object-ownership optional-object-attributes request-payer "
      "object-annotation-directive transition-default-minimum-object-size "
      "confirm-remove-self-bucket-access security-token te user-agent";
  if (name == "content-range" || name == "if-unmodified-since")
    return request.method == "GET" || request.method == "HEAD";
  if (!name.starts_with(kPrefix) || value.empty()) return true;
  name.remove_prefix(kPrefix.size());
  if (name == "acl") return Among("private bucket-owner-full-control public-read authenticated-read", value);
  if (name == "storage-class") return value == "STANDARD";
  if (name == "bucket-object-lock-enabled") return AsciiLower(value) == "false";
  return name.starts_with("meta-") || name.starts_with("checksum-") || name.starts_with("copy-source-if-") ||
         Among(kKnown, name) || Among(kWithoutEffect, name);
}

}  // namespace

Action ActionOf(const Route& route, const Request& request) {
  static constexpr std::pair<std::string_view, std::string_view> kOperationsOfAction[] = {
      {"GetObject", "HeadObject"},
      {"PutObject",
       "PostObject CopyObject CreateMultipartUpload UploadPart UploadPartCopy CompleteMultipartUpload"},
      {"ListBucket", "ListObjects ListObjectsV2 HeadBucket"},
      {"ListBucketVersions", "ListObjectVersions"},
      {"ListBucketMultipartUploads", "ListMultipartUploads"},
      {"ListMultipartUploadParts", "ListParts"},
      {"PutBucketTagging", "DeleteBucketTagging"},
      {"GetBucketCORS", "GetBucketCors"},
      {"PutBucketCORS", "PutBucketCors DeleteBucketCors"},
      {"GetLifecycleConfiguration", "GetBucketLifecycle"},
      {"PutLifecycleConfiguration", "PutBucketLifecycle DeleteBucketLifecycle"}};
  const bool of_version = request.query.contains("versionId");
  for (const auto& [action, operations] : kOperationsOfAction) {
    if (Among(operations, route.name)) return {action, of_version};
  }
  return {route.name, of_version};
}

Result<const Route*> ChooseRoute(const Request& request, const ObjectName& name) {
  Route::Subject subject = kObject;
  if (name.key.empty()) subject = name.bucket.empty() ? kService : kBucket;
  const Route* route = std::ranges::find_if(kRoutes, [&](const Route& each) {
    return each.method == request.method && each.subject == subject &&
           (each.selector.empty() || request.query.contains(each.selector)) &&
           (!each.copies || request.headers.contains("x-amz-copy-source"));
  });
  if (route == std::end(kRoutes))
    return Refuse(request.method == "POST" ? kNotImplemented : kMethodNotAllowed,
                  QuoteInput(request.method) + " is not supported here");
  for (const auto& [parameter, value] : request.query) {
    if (parameter != route->selector && !parameter.starts_with("x-") && !parameter.starts_with("response-") &&
        !Among(route->parameters, parameter))
      return Refuse(kNotImplemented, QuoteInput(parameter) + " is not supported");
    if (parameter == "versionId" && value != "null")
      return Refuse(kNoSuchVersion, "objects have no version but null");
  }
  for (const auto& [header, value] : request.headers) {
    if (header == "x-amz-acl" && !IsSupportedHeader(request, header, value))
      return Refuse(
          kNotImplemented,
          "the canned ACLs are private, public-read, authenticated-read and bucket-owner-full-control");
    if (!IsSupportedHeader(request, header, value))
      return Refuse(kNotImplemented,
                    "the header " + QuoteInput(header) + " asks for something that is not supported");
  }
  return route;
}

}  // namespace cairn::s3
