// A disk that is short of space: mostly live segments are compacted too (compaction_policy.h), and a write
// that finds no room waits for that instead of failing.
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <thread>

#include "chunkserver/store/compaction_policy.h"
#include "chunkserver/store/file_system.h"
#include "chunkserver/store/log_chunk_store.h"
#include "common/clock.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kIdleAfterSeconds = 3;
constexpr int64_t kLongestWaitForRoomNanos = 8 * kNanosPerSecond;  // clients give up after 10 s
constexpr int kMaxFutileRounds = 4;
constexpr uint64_t kMaxCompactedPerRound = uint64_t{128} << 20;
// Dead space that is spread more thinly comes back too slowly to be offered for new chunks.
constexpr double kOfferedDeadShare = 1.0 / 32;

}  // namespace

// Settling commits the whole file system, so it is done only when the error could matter.
Result<FileSystemSpace> LogChunkStore::CurrentSpace() {
  CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, env_->Space(options_.directory));
  const uint64_t of_reserve = std::min(space.free_bytes, reserve_bytes_);
  if (unsettled_bytes_ <= (space.free_bytes - of_reserve) / 2 + of_reserve / 8) return space;
  unsettled_bytes_ = 0;
  SettleFreeSpace(options_.directory);
  return env_->Space(options_.directory);
}

Result<uint64_t> LogChunkStore::OccupiedBytes(uint32_t number) {
  uint64_t& bytes = occupied_bytes_[number];
  if (bytes != 0) return bytes;
  CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
  struct stat info{};
  if (fstat(file->fd(), &info) != 0) return ErrnoStatus(errno, "stat " + file->path());
  bytes = static_cast<uint64_t>(btrfs_ ? info.st_size : std::min(info.st_size, info.st_blocks * 512));
  return bytes;
}

Status LogChunkStore::AddVictimsUnderPressure(const FileSystemSpace& space,
                                              const std::vector<uint32_t>& movable, Victims* victims) {
  const auto less = [](uint64_t a, uint64_t b) { return a - std::min(a, b); };
  const uint64_t room = less(space.free_bytes, reserve_bytes_ + spare_.missing_bytes());
  std::unique_lock lock(mu_);
  const bool idle = env_->SteadySeconds() - written_at_s_ >= kIdleAfterSeconds;
  const double required =
      RequiredDeadShare(room_full_ && room < wire::kMaxTransferBytes + kBlockBytes ? 0 : room,
                        space.total_bytes, idle ? DiskActivity::kIdle : DiskActivity::kWriting);
  under_pressure_ = required < kMaxDeadShare || room < reserve_bytes_;
  if (!under_pressure_) {
    reclaimable_bytes_ = 0;
    return Status::Ok();
  }
  victims->move_bytes = std::min(kMaxCompactedPerRound, less(space.free_bytes, CheckpointNeeds()) / 2);
  const uint64_t workspace =
      less(space.free_bytes + spare_.held_bytes(), CheckpointNeeds() + room_to_move_bytes_);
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
    const SegmentUse use = UseOf(number);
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
    const uint64_t live = UseOf(candidate.number).bytes;
    const auto punched = punched_live_.find(candidate.number);
    if (candidate.cost_bytes <= workspace) {
      victims->empty.push_back(candidate.number);
    } else if (!btrfs_ && (punched == punched_live_.end() || punched->second != live)) {
      victims->punch.push_back({candidate.number, live});
    } else {
      continue;
    }
    planned += candidate.cost_bytes;
  }
  lock.lock();
  reclaimable_bytes_ = reclaimable;
  return Status::Ok();
}

Status LogChunkStore::RetryWithRoom(const std::function<Status()>& write) {
  const int64_t deadline_ns = SystemClock::Get()->NowNanos() + kLongestWaitForRoomNanos;
  for (int futile_rounds = 0;;) {
    if (const uint64_t end = log_->end().Pack(); nothing_to_reclaim_at_ != end) {
      if (const std::unique_lock one(checkpoint_mu_, std::try_to_lock); !one) {
        // The reclaimer may run round after round, and any of them may make the room.
        std::this_thread::sleep_for(std::chrono::milliseconds(2));
      } else if (!ReclaimLocked(nullptr).ok() || !reclaim_again_) {
        nothing_to_reclaim_at_ = end;
        ++futile_rounds;
      }
    }
    Status status = write();
    // If the log has grown, another writer may have taken the room that made the round needless.
    const bool hopeless = nothing_to_reclaim_at_ == log_->end().Pack() || futile_rounds == kMaxFutileRounds;
    if (status.code() != StatusCode::kNoSpace || hopeless || SystemClock::Get()->NowNanos() > deadline_ns) {
      return status;
    }
  }
}

}  // namespace cairn::chunkserver
