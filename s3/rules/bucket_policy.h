// Bucket policies of principals, actions and resources. They can deny anything, and grant only reading.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "common/status.h"

namespace cairn::s3 {

inline constexpr size_t kMaxPolicyBytes = 20 << 10;
// All that a policy or an ACL can grant.
inline constexpr std::string_view kReadingActions = "GetObject GetObjectTagging ListBucket GetBucketLocation";

struct PolicyStatement {
  bool allows = false;
  bool everybody = false;
  std::vector<uint32_t> uids;
  std::set<std::string_view> actions;  // without "s3:"
  std::vector<std::string> resources;  // patterns of BUCKET or BUCKET/KEY
};
using BucketPolicy = std::vector<PolicyStatement>;

// Refuses whatever it would have to ignore.
Result<BucketPolicy> ParseBucketPolicy(std::string_view json, std::string_view bucket);

enum class Verdict : uint8_t { kSilent, kAllowed, kDenied };
// Without `uid`, the request is anonymous.
Verdict Judge(const BucketPolicy& policy, std::optional<uint32_t> uid, std::string_view action,
              std::string_view resource);

}  // namespace cairn::s3
