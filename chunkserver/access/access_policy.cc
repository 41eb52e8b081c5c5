#include "chunkserver/access/access_policy.h"

#include <algorithm>

#include "common/clock.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::chunkserver {
namespace {

constexpr size_t kMaxCapabilityKeys = 256;

}  // namespace

void AccessPolicy::Update(const proto::ServerSecurity& security) {
  brake_.SetLimits({security.volume_bytes_per_second().begin(), security.volume_bytes_per_second().end()});
  auto next = std::make_shared<Rules>();
  next->revoked.insert(security.revoked().begin(), security.revoked().end());
  for (const auto& [generation, key] : security.capability_keys()) {
    if (!key.empty()) next->keys[generation].bytes = key;
  }
  const MutexLock lock(mu_);
  lease_ns_ = security.lease_ms() * kNanosPerMilli;
  newest_generation_ = next->keys.empty() ? 0 : next->keys.rbegin()->first;
  // A withdrawn key lingers while the master and the clients move on. The last confirmation preceded the
  // withdrawal, so the key dies within a lease term of it, even if this server is cut off from now on.
  const int64_t until_ns = confirmed_ns_ + lease_ns_ * 3 / 4;
  for (const auto& [generation, key] : rules_->keys) {
    if (key.until_ns > confirmed_ns_ && next->keys.size() < kMaxCapabilityKeys)
      next->keys.try_emplace(generation, Key{key.bytes, std::min(key.until_ns, until_ns)});
  }
  rules_ = std::move(next);
  ++version_;
}

bool AccessPolicy::ServesPlaintext(int64_t now_ns) const {
  const int64_t since_ns = ports_.enforced_since_ns();
  return since_ns != 0 && now_ns - since_ns < lease_ns_;
}

std::shared_ptr<const AccessPolicy::Rules> AccessPolicy::rules() const {
  const MutexLock lock(mu_);
  return rules_;
}

}  // namespace cairn::chunkserver
