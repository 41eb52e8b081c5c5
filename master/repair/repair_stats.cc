#include "master/repair/repair_stats.h"

#include <algorithm>

namespace cairn::master {

void RepairStats::SetHealth(ChunkId chunk, const Health& health) {
  const auto count = [this](const Health& one, uint64_t by) {
    counters_.below_quorum += one.below_quorum * by;
    counters_.below_policy += one.below_policy * by;
    counters_.stuck += one.stuck * by;
    counters_.awaiting += (one.awaiting && !one.stuck) * by;
    counters_.damaged += one.damaged * by;
    counters_.misplaced += one.misplaced * by;
    counters_.against_policy += (one.violated != PolicyRule::kNone) * by;
    counters_.against_domain += (one.violated == PolicyRule::kFailureDomain) * by;
    counters_.against_server_set += (one.violated == PolicyRule::kServerSet) * by;
    counters_.against_class += (one.violated == PolicyRule::kStorageClass) * by;
    counters_.against_quorum += (one.violated == PolicyRule::kWriteQuorum) * by;
  };
  if (health != Health{} && !unhealthy_[health].Insert(chunk)) return;
  count(health, 1);
  for (auto it = unhealthy_.begin(); it != unhealthy_.end(); ++it) {
    if (it->first == health || !it->second.Erase(chunk)) continue;
    count(it->first, uint64_t{0} - 1);
    if (it->second.empty()) unhealthy_.erase(it);
    return;
  }
}

ChunkId RepairStats::Next(bool Health::* trait, ChunkId after) const {
  ChunkId lowest;
  for (const auto& [health, chunks] : unhealthy_) {
    const ChunkId next = health.*trait ? chunks.Next(after) : ChunkId{};
    if (next && (!lowest || next < lowest)) lowest = next;
  }
  return lowest;
}

bool RepairStats::Has(bool Health::* trait, ChunkId chunk) const {
  return std::ranges::any_of(
      unhealthy_, [&](const auto& each) { return each.first.*trait && each.second.Contains(chunk); });
}

void RepairStats::MeasureSpeed(int64_t now_ns, bool copying) {
  constexpr double kFollowSeconds = 30;
  const double passed = static_cast<double>(now_ns - measured_ns_) / 1e9;
  const uint64_t bytes = counters_.repaired_bytes - measured_bytes_;
  measured_bytes_ = counters_.repaired_bytes;
  if (measured_ns_ != 0 && (bytes > 0 || copying)) {
    busy_seconds_ += passed;
    busy_bytes_ += static_cast<double>(bytes);
    if (busy_seconds_ > kFollowSeconds) {
      busy_seconds_ /= 2;
      busy_bytes_ /= 2;
    }
  }
  measured_ns_ = now_ns;
}

RepairCounters RepairStats::counters() const {
  RepairCounters result = counters_;
  if (busy_seconds_ > 0) result.bytes_per_second = static_cast<uint64_t>(busy_bytes_ / busy_seconds_);
  return result;
}

}  // namespace cairn::master
