#include "chunkserver/store/reclaim_planner.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>

#include "chunkserver/store/compaction_policy.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kMaxMovedPerCall = 128ull << 20;
constexpr uint64_t kMinActiveBytes = 1ull << 20;  // a smaller active segment is not worth closing
constexpr uint64_t kLookAgainAfter = 16;          // segments
constexpr uint64_t kMaxPunchedPerCall =
    1ull << 30;  // bytes of segments, whose heads are read; no checkpoint is taken meanwhile
constexpr uint64_t kIdleAfterSeconds = 3;
constexpr uint64_t kMaxCompactedPerRound = uint64_t{128} << 20;
// Dead space that is spread more thinly comes back too slowly to be offered for new chunks.
constexpr double kOfferedDeadShare = 1.0 / 32;

}  // namespace

Result<ReclaimPlanner::Victims> ReclaimPlanner::ChooseVictims() {
  CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, space_.CurrentSpace());
  WriteGuard lock(writer_);
  // Short of space, more is moved for less gain.
  const bool short_of_space = space.free_bytes < 2 * space_.reserve_bytes();
  // The active segment cannot shrink: when most of it is dead, close it. Short of space an eighth is enough,
  // which is what holes are punched for: a full disk takes no writes that would close it otherwise.
  const LogPosition end = log_->end();
  if (end.offset >= std::min(kMinActiveBytes, options_.segment_bytes / 4) &&
      KeptBytesOf(end.segment) * (short_of_space ? 8 : 2) <=
          uint64_t{end.offset} * (short_of_space ? 7 : 1)) {
    if (const Status rolled = log_->Roll(); !rolled.ok() && rolled.code() != StatusCode::kNoSpace)
      return rolled;
  }
  // The survey needs no lock: a closed segment that no sync refers to can only lose live bytes.
  const uint32_t active = log_->end().segment;
  const std::set<uint32_t> pinned = syncs_.PinnedSegments();
  lock.unlock();
  struct Candidate {
    uint64_t to_write;
    uint32_t number;
  };
  std::vector<Candidate> mostly_dead;  // oldest first
  uint64_t punch_bytes = 0;
  std::vector<uint32_t> movable;
  Victims victims;
  for (const uint32_t number : log_->Segments()) {
    if (number >= active || pinned.contains(number)) continue;
    uint64_t& size = closed_bytes_[number];
    if (size == 0) {
      CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
      CAIRN_ASSIGN_OR_RETURN(size, file->Size());
    }
    const uint64_t live = KeptBytesOf(number);
    const auto stuck = stuck_live_.find(number);
    if (damaged_segments_.contains(number) ||
        (stuck != stuck_live_.end() && stuck->second == index_->segments().Get(number).bytes)) {
      // Keep the segment. Damaged record heads cannot be rewritten, and an index rebuild must find the gap.
      // Unreadable data waits for repair. A segment that marks its predecessor's end must outlive it.
    } else if (live == 0 || live * (short_of_space ? 4 : 2) < size * (short_of_space ? 3 : 1)) {
      // Evacuation also rewrites records without data. Their size is known only if this process wrote them.
      const auto said = said_again_.find(number);
      const SegmentUse use = index_->segments().Get(number);
      const uint64_t to_move = use.bytes + use.extents * kMovedHeadBytes;
      mostly_dead.push_back({to_move + (said == said_again_.end() ? size / 16 : said->second.bytes), number});
      movable.push_back(number);
      continue;
    } else {
      movable.push_back(number);
      if (space_.btrfs()) continue;  // holes would free nothing
    }
    // Heads stay. An older version did not count what was written to a segment.
    const SegmentUse use = index_->segments().Get(number);
    const auto punched = punched_live_.find(number);
    const uint64_t live_before = punched != punched_live_.end() ? punched->second
                                 : use.payload >= use.bytes     ? use.payload
                                                                : size;
    if (use.bytes + size / 8 > live_before || punch_bytes >= kMaxPunchedPerCall) continue;
    punch_bytes += size;
    victims.punch.push_back({number, use.bytes});
  }
  // The oldest first. An erasure record is rewritten while older records of its chunk exist, so emptying its
  // segment before theirs would gain nothing.
  uint64_t moved = 0;
  for (const Candidate& candidate : mostly_dead) {
    if (moved > 0 && moved + candidate.to_write > kMaxMovedPerCall) break;
    moved += candidate.to_write;
    victims.empty.push_back(candidate.number);
  }
  CAIRN_RETURN_IF_ERROR(AddVictimsUnderPressure(space, movable, &victims));
  return victims;
}

Status ReclaimPlanner::AddVictimsUnderPressure(const FileSystemSpace& space,
                                               const std::vector<uint32_t>& movable, Victims* victims) {
  const auto less = [](uint64_t a, uint64_t b) { return a - std::min(a, b); };
  const uint64_t room = less(space.free_bytes, space_.reserve_bytes() + directory_.spare().missing_bytes());
  WriteGuard lock(writer_);
  const bool idle = env_->SteadySeconds() - admission_.written_at_s() >= kIdleAfterSeconds;
  const double required =
      RequiredDeadShare(admission_.full() && room < wire::kMaxTransferBytes + kBlockBytes ? 0 : room,
                        space.total_bytes, idle ? DiskActivity::kIdle : DiskActivity::kWriting);
  under_pressure_ = required < kMaxDeadShare || room < space_.reserve_bytes();
  if (!under_pressure_) {
    admission_.set_reclaimable_bytes(0);
    return Status::Ok();
  }
  victims->move_bytes =
      std::min(kMaxCompactedPerRound, less(space.free_bytes, writer_.CheckpointNeeds()) / 2);
  const uint64_t workspace = less(space.free_bytes + directory_.spare().held_bytes(),
                                  writer_.CheckpointNeeds() + space_.room_to_move_bytes());
  lock.unlock();

  struct Candidate {
    double dead_share;
    uint64_t cost_bytes;
    uint32_t number;
  };
  std::vector<Candidate> candidates;
  uint64_t reclaimable = 0;
  std::set<uint32_t> chosen(victims->empty.begin(), victims->empty.end());
  for (const Punch& punch : victims->punch) chosen.insert(punch.number);  // cheaper, so it is tried first
  for (const uint32_t number : movable) {
    const SegmentUse use = index_->segments().Get(number);
    const uint64_t cost = std::max(CompactedBytes(use, closed_bytes_[number]), KeptBytesOf(number));
    if (cost >= closed_bytes_[number]) continue;
    CAIRN_ASSIGN_OR_RETURN(const uint64_t occupied, OccupiedBytes(number));
    if (cost >= occupied) continue;
    const double dead_share = static_cast<double>(occupied - cost) / static_cast<double>(occupied);
    if (cost <= workspace && dead_share >= kOfferedDeadShare) reclaimable += occupied - cost;
    if (dead_share >= required && !chosen.contains(number)) candidates.push_back({dead_share, cost, number});
  }
  std::sort(candidates.begin(), candidates.end(),
            [](const Candidate& a, const Candidate& b) { return a.dead_share > b.dead_share; });
  uint64_t planned = 0;
  for (const Candidate& candidate : candidates) {
    if (planned > victims->move_bytes) break;
    const uint64_t live = index_->segments().Get(candidate.number).bytes;
    if (candidate.cost_bytes <= workspace) {
      victims->empty.push_back(candidate.number);
    } else if (!space_.btrfs() && !WasPunched({candidate.number, live})) {
      victims->punch.push_back({candidate.number, live});
    } else {
      continue;
    }
    planned += candidate.cost_bytes;
  }
  lock.lock();
  admission_.set_reclaimable_bytes(reclaimable);
  return Status::Ok();
}

Result<uint64_t> ReclaimPlanner::OccupiedBytes(uint32_t number) {
  uint64_t& bytes = occupied_bytes_[number];
  if (bytes != 0) return bytes;
  CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
  struct stat info{};
  if (fstat(file->fd(), &info) != 0) return ErrnoStatus(errno, "stat " + file->path());
  bytes = static_cast<uint64_t>(space_.btrfs() ? info.st_size : std::min(info.st_size, info.st_blocks * 512));
  return bytes;
}

// The bytes that emptying a segment would only write again. Some of those records become obsolete as older
// segments go, so the figure expires after enough removals to pay for another rewrite.
uint64_t ReclaimPlanner::KeptBytesOf(uint32_t number) const {
  const auto said = said_again_.find(number);
  const bool holds =
      said != said_again_.end() && removed_segments_ - said->second.removed_before <
                                       std::max<uint64_t>(kLookAgainAfter, 4 * said_again_.size());
  // Tiny chunks are mostly heads, and would be again wherever they are moved.
  const SegmentUse use = index_->segments().Get(number);
  return use.bytes + use.extents * kMovedHeadBytes + (holds ? said->second.bytes : 0);
}

bool ReclaimPlanner::IsDamaged(uint32_t number) const { return damaged_segments_.contains(number); }

bool ReclaimPlanner::WasPunched(const Punch& punch) const {
  const auto punched = punched_live_.find(punch.number);
  return punched != punched_live_.end() && punched->second == punch.live;
}

void ReclaimPlanner::NotePunched(const Punch& punch) {
  punched_live_[punch.number] = punch.live;
  occupied_bytes_.erase(punch.number);
}

void ReclaimPlanner::NoteSaidAgain(uint64_t bytes) {
  SaidAgain& said = said_again_[log_->end().segment];
  if (said.bytes == 0) said.removed_before = removed_segments_;
  said.bytes += bytes;
}

void ReclaimPlanner::NoteRemoved(uint32_t number) {
  closed_bytes_.erase(number);
  occupied_bytes_.erase(number);
  punched_live_.erase(number);
  stuck_live_.erase(number);
  stuck_live_.erase(number + 1);  // it may have stayed to name the end of this one
  said_again_.erase(number);
  ++removed_segments_;
}

void ReclaimPlanner::ForgetSize(uint32_t number) {
  closed_bytes_.erase(number);
  occupied_bytes_.erase(number);
}

}  // namespace cairn::chunkserver
