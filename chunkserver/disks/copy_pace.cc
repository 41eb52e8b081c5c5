#include "chunkserver/disks/copy_pace.h"

#include <algorithm>

namespace cairn::chunkserver {

void CopyPace::Resource::Charge(int64_t from_ns, int64_t to_ns) {
  const int64_t took = std::max<int64_t>(0, to_ns - from_ns);
  constexpr double kLeastRest = 0.25;  // the rests show what clients do when undisturbed
  const auto rest_ns = [&](int64_t longest) {
    const double times = std::max(kLeastRest, loss * static_cast<double>(longest + 1) - 1);
    return std::min(static_cast<int64_t>(times * static_cast<double>(took)), kLongestRestNanos);
  };
  background_at_ns = std::max(background_at_ns, to_ns + rest_ns(kBackgroundRest));
  last_copy_at_ns = std::max(last_copy_at_ns, to_ns + rest_ns(kLastCopyRest));
}

uint64_t CopyPace::TrafficOf(int disk) const {
  return disk < 0 ? 0 : traffic_[static_cast<size_t>(disk) % traffic_.size()].load(std::memory_order_relaxed);
}

uint64_t CopyPace::AllTraffic() const {
  uint64_t all = 0;
  for (const auto& of_disk : traffic_) all += of_disk.load(std::memory_order_relaxed);
  return all;
}

int64_t CopyPace::Resource::RestLeft(CopyUrgency urgency, int64_t now_ns) const {
  if (now_ns < until_ns) return 0;
  return (urgency == CopyUrgency::kLastCopy ? last_copy_at_ns : background_at_ns) - now_ns;
}

void CopyPace::Resource::Join(int64_t now_ns, int64_t burst_end_ns, uint64_t traffic, double assumed_loss) {
  if (now_ns < until_ns) return;
  slowdown.BurstBegins(now_ns, traffic);
  loss = slowdown.loss().value_or(assumed_loss);
  since_ns = now_ns;
  until_ns = burst_end_ns;
  Charge(since_ns, until_ns);
}

int64_t CopyPace::Begin(CopyUrgency urgency, int disk, int64_t now_ns, Piece* piece) {
  *piece = {.disk = disk, .charged = urgency != CopyUrgency::kSomebodyWaits, .link_since_ns = now_ns, .disk_since_ns = now_ns};
  if (!piece->charged || !Busy(now_ns)) return 0;
  const MutexLock lock(mu_);
  Resource& target = disks_[disk];
  const int64_t wait_ns = std::max(link_.RestLeft(urgency, now_ns), target.RestLeft(urgency, now_ns));
  if (wait_ns > 0) return std::min(wait_ns, kQuietNanos);
  link_.Join(now_ns, now_ns + kBurstNanos, AllTraffic(), 1);
  target.Join(now_ns, link_.until_ns, TrafficOf(disk), disk == kAnyDisk ? 1 : link_.loss);
  piece->link_since_ns = link_.since_ns;
  piece->disk_since_ns = target.since_ns;
  return 0;
}

void CopyPace::Arrived(const Piece& piece, int64_t now_ns) {
  const MutexLock lock(mu_);
  if (!piece.charged) return;
  link_.slowdown.PieceEnded(now_ns, AllTraffic());
  link_.Charge(piece.link_since_ns, now_ns);
}

void CopyPace::Ended(const Piece& piece, int64_t now_ns) {
  const MutexLock lock(mu_);
  if (!piece.charged) return;
  disks_[piece.disk].slowdown.PieceEnded(now_ns, TrafficOf(piece.disk));
  disks_[piece.disk].Charge(piece.disk_since_ns, now_ns);
}

}  // namespace cairn::chunkserver
