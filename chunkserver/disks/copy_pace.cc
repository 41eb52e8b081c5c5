#include "chunkserver/disks/copy_pace.h"

#include <algorithm>

namespace cairn::chunkserver {
namespace {

constexpr int64_t kTurnNanos = 2 * kNanosPerMilli;  // how soon to ask again for a turn that another copy has

}  // namespace

int64_t CopyPace::Begin(CopyUrgency urgency, int64_t now_ns) {
  if (urgency == CopyUrgency::kSomebodyWaits) return 0;
  std::lock_guard lock(mu_);
  if (Busy(now_ns)) {
    const int64_t at = urgency == CopyUrgency::kLastCopy ? last_copy_at_ns_ : background_at_ns_;
    if (now_ns < at) return std::min(at - now_ns, kQuietNanos);
    for (const auto& [began_ns, other] : under_way_) {
      const bool goes_first = urgency != CopyUrgency::kLastCopy || other == CopyUrgency::kLastCopy;
      if (goes_first && now_ns - began_ns < kStuckNanos) return kTurnNanos;
    }
  }
  under_way_.emplace(now_ns, urgency);
  return 0;
}

void CopyPace::Ended(CopyUrgency urgency, int64_t began_ns, int64_t now_ns) {
  if (urgency == CopyUrgency::kSomebodyWaits) return;
  const int64_t took = std::max<int64_t>(0, now_ns - began_ns);
  std::lock_guard lock(mu_);
  under_way_.extract({began_ns, urgency});
  background_at_ns_ = std::max(background_at_ns_, now_ns + std::min(kBackgroundRest * took, kLongestRestNanos));
  last_copy_at_ns_ = std::max(last_copy_at_ns_, now_ns + std::min(kLastCopyRest * took, kLongestRestNanos));
}

}  // namespace cairn::chunkserver
