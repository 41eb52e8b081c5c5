// Bucket policies of principals, actions and resources. They can deny anything, and grant only reading.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/status.h"

namespace cairn::s3 {

inline constexpr size_t kMaxPolicyBytes = 20 << 10;
// All that a policy or an ACL can grant.
inline constexpr std::string_view kReadingActions = "GetObject GetObjectTagging ListBucket GetBucketLocation";

// What a request does.
struct Action {
  std::string_view name;    // as in a policy, without "s3:"
  bool of_version = false;  // it names a versionId
};
// The action that an Allow statement must name to grant `action`.
std::string_view GrantingAction(Action action);
// Those whose Deny refuses it. Unlike in S3, a Deny for an object also covers its version: the only version
// is the object.
std::vector<std::string_view> DenyingActions(Action action);

struct PolicyStatement {
  bool operator==(const PolicyStatement&) const = default;

  bool allows = false;
  bool everybody = false;
  std::vector<uint32_t> uids;
  uint64_t actions = 0;                // a bit for each, so that "s3:*" takes no more memory than its text
  std::vector<std::string> resources;  // patterns of BUCKET or BUCKET/KEY
};
using BucketPolicy = std::vector<PolicyStatement>;

// Refuses whatever it would have to ignore. Of a repeated key, an Allow takes the last value and a Deny all.
// A stored policy is valid if its last values are: earlier gateways checked no others, and an invalid policy
// locks its bucket.
enum class PolicyOrigin : uint8_t { kRequest, kStored };
Result<BucketPolicy> ParseBucketPolicy(std::string_view json, std::string_view bucket,
                                       PolicyOrigin origin = PolicyOrigin::kRequest);

enum class Verdict : uint8_t { kSilent, kAllowed, kDenied };
// Without `uid`, the request is anonymous.
Verdict Judge(const BucketPolicy& policy, std::optional<uint32_t> uid, std::string_view action,
              std::string_view resource);

}  // namespace cairn::s3
