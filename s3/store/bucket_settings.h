// The settings of buckets, which are attributes of their directories.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "common/mutex.h"
#include "s3/load/memory_budget.h"
#include "s3/rules/bucket_policy.h"
#include "s3/rules/cors.h"
#include "s3/rules/lifecycle.h"
#include "s3/store/volume.h"

namespace cairn::s3 {

inline constexpr size_t kMaxSettingBytes = 60 << 10;

struct BucketSettings {
  Entry directory;
  Result<BucketPolicy> policy = BucketPolicy();  // a mount may have stored one that is not valid
  CorsRules cors;
  Lifecycle lifecycle;
};

// Whoever the volume's user is.
Result<BucketSettings> LoadSettings(const Volume& volume, const std::string& bucket);

class SettingsCache {
 public:
  // At most two seconds old.
  Result<std::shared_ptr<const BucketSettings>> Get(const Volume& volume, const std::string& bucket);
  void Forget(const Volume& volume, const std::string& bucket);

 private:
  MemoryBudget parsing_{256 << 20,
                        32};  // not that of requests, which ask for settings while they hold theirs
  Mutex mu_;
  std::map<std::pair<InodeId, std::string>, std::shared_ptr<const BucketSettings>> known_
      CAIRN_GUARDED_BY(mu_);
  int64_t since_ns_ CAIRN_GUARDED_BY(mu_) = 0;  // all that is known was asked for after this
  size_t bytes_ CAIRN_GUARDED_BY(mu_) = 0;
  uint64_t changes_ CAIRN_GUARDED_BY(mu_) = 0;
};

}  // namespace cairn::s3
