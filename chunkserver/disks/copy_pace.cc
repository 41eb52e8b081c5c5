#include "chunkserver/disks/copy_pace.h"

#include <algorithm>

namespace cairn::chunkserver {

void CopyPace::Resource::Charge(int64_t from_ns, int64_t to_ns) {
  const int64_t took = std::max<int64_t>(0, to_ns - from_ns);
  background_at_ns = std::max(background_at_ns, to_ns + std::min(kBackgroundRest * took, kLongestRestNanos));
  last_copy_at_ns = std::max(last_copy_at_ns, to_ns + std::min(kLastCopyRest * took, kLongestRestNanos));
}

int64_t CopyPace::Resource::RestLeft(CopyUrgency urgency, int64_t now_ns) const {
  if (now_ns < until_ns) return 0;
  return (urgency == CopyUrgency::kLastCopy ? last_copy_at_ns : background_at_ns) - now_ns;
}

void CopyPace::Resource::Join(int64_t now_ns, int64_t burst_end_ns) {
  if (now_ns < until_ns) return;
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
  link_.Join(now_ns, now_ns + kBurstNanos);
  target.Join(now_ns, link_.until_ns);
  piece->link_since_ns = link_.since_ns;
  piece->disk_since_ns = target.since_ns;
  return 0;
}

void CopyPace::Arrived(const Piece& piece, int64_t now_ns) {
  const MutexLock lock(mu_);
  if (piece.charged) link_.Charge(piece.link_since_ns, now_ns);
}

void CopyPace::Ended(const Piece& piece, int64_t now_ns) {
  const MutexLock lock(mu_);
  if (piece.charged) disks_[piece.disk].Charge(piece.disk_since_ns, now_ns);
}

}  // namespace cairn::chunkserver
