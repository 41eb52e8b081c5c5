// Names that the master and the S3 gateway agree on (docs/design/s3.md).
#pragma once

#include <cstddef>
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
// The name of one session of each gateway begins with this.
inline constexpr std::string_view kGatewaySessionPrefix = "s3-gateway ";

}  // namespace cairn
