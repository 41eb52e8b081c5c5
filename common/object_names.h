// Names that the master and the S3 gateway agree on (docs/design/s3.md).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace cairn {

// Stored: do not change the values.
inline constexpr char kObjectXattrPrefix[] = "user.s3.";
inline constexpr char kDirectoryAttribute[] = "directory";
inline constexpr char kImplicitDirectory[] =
    "implicit";  // made for an object below it, and removed with the last
inline constexpr char kExplicitDirectory[] = "object";    // an object even while it has entries
inline constexpr char kUploadsDirectory[] = ".cairn-s3";  // in a bucket

inline constexpr size_t kMaxObjectKeyBytes = 1024;
inline constexpr size_t kUploadIdBytes = 48;
inline constexpr std::string_view kPartsDirectoryPrefix = ".cairn-s3-";  // and an upload's id; at any depth
inline constexpr char kUploadedAttribute[] = "uploaded";                 // the ctime that a put left
inline constexpr char kAclAttribute[] = "acl";
inline constexpr char kCorsAttribute[] = "cors";
inline constexpr char kLifecycleAttribute[] = "lifecycle";
inline constexpr char kExpiryAttribute[] = "lifecycle-progress";
inline constexpr char kPolicyAttribute[] = "policy";

inline constexpr uint64_t kMinPartChunkBytes = 8 << 20;
inline constexpr uint64_t kMaxSharedSlots = 128;  // in one transaction
inline constexpr char kAnyHost[] = "*";

// Only an inode's owner may change these.
inline bool IsSettingAttribute(std::string_view name) {
  return name == kAclAttribute || name == kCorsAttribute || name == kLifecycleAttribute ||
         name == kExpiryAttribute || name == kPolicyAttribute;
}

inline bool IsUploadId(std::string_view id) {
  return id.size() == kUploadIdBytes && id.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

// Of a name or a path.
inline bool IsPartsDirectory(std::string_view path) {
  path.remove_prefix(path.rfind('/') + 1);
  return path.starts_with(kPartsDirectoryPrefix) && IsUploadId(path.substr(kPartsDirectoryPrefix.size()));
}
// The name of one session of each gateway begins with this.
inline constexpr std::string_view kGatewaySessionPrefix = "s3-gateway ";

}  // namespace cairn
