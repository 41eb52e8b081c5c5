// Which buckets and keys can exist. Names are refused, never normalised.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>

#include "common/status.h"

namespace cairn::s3 {

struct ObjectName {
  bool directory() const { return key.ends_with('/'); }
  // In the volume, without a slash at either end.
  std::string Path() const {
    return key.empty() ? bucket : bucket + "/" + key.substr(0, key.size() - (directory() ? 1 : 0));
  }
  bool operator==(const ObjectName&) const = default;

  std::string bucket;
  std::string key;  // empty: the bucket itself
};

// Of "bucket/key".
ObjectName SplitObjectName(std::string_view path);

// A directory from a mount is a bucket under any name that is not hidden.
bool MayBeBucket(std::string_view name);
// S3's rules, for new ones.
Status CheckBucketName(std::string_view name);
Status CheckKey(std::string_view key);

}  // namespace cairn::s3
