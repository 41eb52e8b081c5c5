// What the extended attributes of a file mean to S3.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>

#include "proto/cairn/objects.pb.h"
#include "s3/wire/request.h"

namespace cairn::s3 {

using Entry = proto::ObjectEntry;

inline constexpr char kTagsAttribute[] = "tags";  // in the form of a URL's query
inline constexpr std::string_view kUserMetadataPrefix = "x-amz-meta-";
inline constexpr std::string_view kPublicRead = "public-read";
inline constexpr std::string_view kAuthenticatedRead = "authenticated-read";

// Whether a mount may have written the content since it was uploaded.
bool MayHaveChanged(const Entry& entry);
// Whether it is metadata that names a checksum, a time of modification or a size.
bool DescribesContent(std::string_view name);
// Omits such metadata if the content may have changed since it was stored.
Fields AttributesOf(const Entry& entry);
Fields TagsOf(const Entry& entry);

// A setting is stored as BUCKET/TEXT, and counts only in that bucket: `cp -a` of a bucket must not make
// a backup that is public, or that expires.
inline std::string StoredSetting(const std::string& bucket, std::string_view text) {
  return bucket + "/" + std::string(text);
}
// Empty if there is none.
std::string SettingOf(const Entry& entry, const std::string& bucket, const std::string& name);
// Whether its canned ACL lets others read it.
bool IsMarkedReadable(const Entry& entry, const std::string& bucket, bool anonymous);

}  // namespace cairn::s3
