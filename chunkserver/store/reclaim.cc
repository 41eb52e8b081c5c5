// Giving space back: mostly dead segments are emptied and removed, the others get holes where large parts are
// dead.
//
// The rule that keeps this safe: bytes go only after the index on disk no longer refers to them (a
// checkpoint, which syncs the superseding data first) and no reader does. The rule that keeps a rebuild from
// the segments possible: before a segment goes, whatever only its records say is said again by new ones -
// live blocks (kMove), the newest state of a chunk, what was dropped (kMap), what was erased while older
// records of it remain.
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "chunkserver/store/file_system.h"
#include "chunkserver/store/log_chunk_store.h"
#include "common/check.h"
#include "common/clock.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kMaxMovedPerCall = 128ull << 20;
constexpr uint64_t kMinActiveBytes = 1ull << 20;  // a smaller active segment is not worth closing
constexpr size_t kQuarantinesPerCall = 4096;
constexpr int64_t kLeastWorkNanos = 2 * kNanosPerMilli;  // before a rest
// A file system that is mounted with `discard` tells the disk of freed space a little later, and reads wait behind that: it counts as work.
constexpr uint64_t kGiveBackStep = 16ull << 20;
constexpr int64_t kDiscardNanosPerMib = 250'000;  // measured on a virtual disk: 3 GiB in 0.8 s
constexpr uint64_t kMoveGrant = 4ull << 20;  // the file system is asked again for room after so many moved bytes
constexpr uint64_t kMoveMargin = 64 << 10;
constexpr uint64_t kLookAgainAfter = 16;  // segments
constexpr uint64_t kMaxPunchedPerCall = 1ull << 30;  // bytes of segments, whose heads are read; no checkpoint is taken meanwhile
constexpr uint64_t kMovedHeadBytes = kRecordHeaderBytes + 24;  // of a record with one extent of one block

Result<uint64_t> BytesOnDisk(const SegmentFile& file) {
  struct stat stat {};
  if (fstat(file.fd(), &stat) != 0) return ErrnoStatus(errno, "stat " + file.path());
  return static_cast<uint64_t>(stat.st_blocks) * 512;
}

}  // namespace

void LogChunkStore::ReportDamageTo(DamageSink report) {
  std::lock_guard lock(checkpoint_mu_);
  report_damage_ = std::move(report);
}

Result<uint64_t> LogChunkStore::Reclaim(const Rest& rest) {
  std::lock_guard one(checkpoint_mu_);
  return ReclaimLocked(rest);
}

Result<uint64_t> LogChunkStore::ReclaimLocked(const Rest& rest) {
  rest_ = rest ? &rest : nullptr;
  reclaim_again_ = false;
  nothing_to_reclaim_at_ = 0;
  Result<uint64_t> freed = ReclaimRound();
  std::lock_guard lock(mu_);
  reclaimable_bytes_ -= freed.ok() ? std::min(*freed, reclaimable_bytes_) : reclaimable_bytes_;
  moved_bytes_ = 0;
  return freed;
}

Result<uint64_t> LogChunkStore::ReclaimRound() {
  moving_since_ns_ = SystemClock::Get()->NowNanos();
  {
    std::lock_guard lock(mu_);
    CAIRN_RETURN_IF_ERROR(CheckWritable());
    moved_since_asked_ = moved_bytes_ = 0;
  }
  if (const Status ended = EndQuarantines(); !ended.ok() && ended.code() != StatusCode::kNoSpace) return ended;
  CAIRN_ASSIGN_OR_RETURN(Victims victims, ChooseVictims());
  MakeRoomForReclaim(victims);
  if (victims.empty.empty() && victims.punch.empty()) {
    TakeSpareSpace();
    return uint64_t{0};
  }

  Status stopped;
  CAIRN_ASSIGN_OR_RETURN(const std::vector<uint32_t> emptied, EvacuateAll(&victims, &stopped));
  std::vector<std::vector<std::pair<uint64_t, uint64_t>>> holes;
  for (const Punch& victim : victims.punch) {
    CAIRN_ASSIGN_OR_RETURN(holes.emplace_back(), DeadRanges(victim.number));
  }
  if (options_.rules.Hold(StoreRule::kCheckpointBeforeSpace)) CAIRN_RETURN_IF_ERROR(CheckpointLocked());
  if (options_.rules.Hold(StoreRule::kReadersBeforeSpace)) pins_.WaitForEarlier();
  if (warn_) {
    std::vector<uint32_t> concerned = emptied;
    for (const Punch& victim : victims.punch) concerned.push_back(victim.number);
    warn_(concerned);
  }

  CAIRN_ASSIGN_OR_RETURN(uint64_t given_back, RemoveEmptied(emptied));
  if (given_back > 0 && under_pressure_) SettleFreeSpace(options_.directory);
  bool punched_any = false;
  for (size_t i = 0; i < holes.size(); ++i) {
    const auto [number, live] = victims.punch[i];
    CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
    CAIRN_ASSIGN_OR_RETURN(const uint64_t before, BytesOnDisk(*file));
    Status punched;
    for (const auto& [begin, end] : holes[i]) {
      punched = log_->Punch(number, begin, end).status();
      if (!punched.ok()) break;
    }
    CAIRN_ASSIGN_OR_RETURN(const uint64_t after, BytesOnDisk(*file));
    given_back += before - std::min(before, after);
    RestFromGivingBack(before - std::min(before, after));
    if (punched.code() == StatusCode::kNoSpace) continue;  // a hole takes a block at times: once more, when there is one
    CAIRN_RETURN_IF_ERROR(punched);
    std::lock_guard lock(mu_);
    punched_live_[number] = live;
    occupied_bytes_.erase(number);
    punched_any = true;
  }
  TakeSpareSpace();
  given_back -= std::min(given_back, moved_bytes_);
  reclaim_again_ = under_pressure_ && (given_back > 0 || punched_any);
  if (!stopped.ok() && given_back == 0) return stopped;
  return given_back;
}

// On a full disk what is set aside for giving back is used now, if there is something to give back; and what the index holds in memory
// does not stay room that cannot be used. Is even that too little, nothing is moved.
void LogChunkStore::MakeRoomForReclaim(const Victims& victims) {
  const bool something_to_give = !victims.empty.empty() || !victims.punch.empty();
  uint64_t needed = kMoveGrant;
  bool much_in_memory = false;
  {
    std::lock_guard lock(mu_);
    much_in_memory = index_->memory_bytes() > checkpoint_memory_bytes_ / 4;
    if (!victims.empty.empty()) needed = std::max(needed, KeptBytesOf(victims.empty.front()) + room_to_move_bytes_);
    needed += CheckpointNeeds();
  }
  if (!something_to_give && !much_in_memory) return;
  if (!CheckRoomForCheckpoint(needed).ok() && much_in_memory) (void)CheckpointLocked();
}

// A checkpoint has to wait until all is moved, so there is no rest when one is due.
void LogChunkStore::RestFromMoving() {
  const int64_t worked_ns = SystemClock::Get()->NowNanos() - moving_since_ns_;
  if (rest_ == nullptr || worked_ns < kLeastWorkNanos) return;
  bool due = false;
  {
    std::lock_guard lock(mu_);
    due = CheckpointDue();
  }
  if (!due) (*rest_)(worked_ns);
  moving_since_ns_ = SystemClock::Get()->NowNanos();
}

// For these bytes alone: checkpoints wait meanwhile, and the one that came before may have taken seconds.
void LogChunkStore::RestFromGivingBack(uint64_t bytes) {
  moving_since_ns_ = SystemClock::Get()->NowNanos() - static_cast<int64_t>(bytes >> 20) * kDiscardNanosPerMib;
  RestFromMoving();
}

Result<std::vector<uint32_t>> LogChunkStore::EvacuateAll(Victims* victims, Status* stopped) {
  std::vector<uint32_t> emptied;
  for (const uint32_t number : victims->empty) {
    uint64_t live_bytes = 0;
    bool much_in_memory = false;
    {
      std::lock_guard lock(mu_);
      live_bytes = UseOf(number).bytes;
      // Nothing is freed before the round ends, and writers may be waiting for that.
      if (!emptied.empty() && live_bytes > 0 && moved_bytes_ + live_bytes > victims->move_bytes) continue;
      much_in_memory = index_->memory_bytes() > checkpoint_memory_bytes_;
    }
    // What is said again fills the index's memory, and changes wait for a checkpoint when that is far over its bound.
    if (much_in_memory) {
      (void)CheckpointLocked();
      std::lock_guard lock(mu_);
      moved_since_asked_ = 0;  // what was memory is on the disk now
    }
    // Without room to move more, those where nothing lives may still go.
    if (stopped->ok() || live_bytes == 0) {
      const Status evacuated = Evacuate(number);
      if (evacuated.ok() && !IsDamaged(number)) {
        CAIRN_ASSIGN_OR_RETURN(const bool header_needed, CutsOffPredecessor(number));
        // Decided before the checkpoint: what becomes empty after it, by an overwrite, is not empty on disk.
        std::lock_guard lock(mu_);
        const uint64_t left = UseOf(number).bytes;
        if (left == 0 && !header_needed) {
          emptied.push_back(number);
          continue;
        }
        stuck_live_[number] = left;  // not again before something has changed
      }
      if (!evacuated.ok() && evacuated.code() != StatusCode::kNoSpace) return evacuated;
      if (!evacuated.ok()) *stopped = evacuated;
    }
    // What is dead in the others goes without moving anything.
    std::lock_guard lock(mu_);
    live_bytes = UseOf(number).bytes;
    const auto punched = punched_live_.find(number);
    if (punched == punched_live_.end() || punched->second != live_bytes) victims->punch.push_back({number, live_bytes});
  }
  return emptied;
}

Result<uint64_t> LogChunkStore::RemoveEmptied(const std::vector<uint32_t>& emptied) {
  uint64_t given_back = 0;
  std::vector<std::shared_ptr<SegmentFile>> removed;
  if (!emptied.empty()) CAIRN_RETURN_IF_ERROR(SaveSegmentList(emptied));  // first, or a crash would make them look lost
  for (const uint32_t number : emptied) {
    CAIRN_ASSIGN_OR_RETURN(const bool empty, IsEmpty(number));
    if (!empty) continue;
    CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
    CAIRN_ASSIGN_OR_RETURN(const uint64_t allocated, btrfs_ ? file->Size() : BytesOnDisk(*file));
    CAIRN_RETURN_IF_ERROR(log_->Remove(number));
    std::lock_guard lock(mu_);
    if (Status forgotten = index_->ForgetSegment(number); !forgotten.ok()) return IndexError(forgotten);
    closed_bytes_.erase(number);
    occupied_bytes_.erase(number);
    truncated_to_.erase(number);
    punched_live_.erase(number);
    stuck_live_.erase(number);
    stuck_live_.erase(number + 1);  // it may have stayed to name the end of this one
    said_again_.erase(number);
    ++removed_segments_;
    given_back += allocated;
    removed.push_back(file);
  }
  if (removed.empty()) return given_back;
  CAIRN_RETURN_IF_ERROR(log_->SyncDirectory(SyncPoint::kSegmentsRemoved));
  // A client that reads by itself and hangs may hold it open for as long as it likes. Not earlier: an empty segment that is still there
  // after a loss of power would be taken for a damaged one.
  for (const auto& file : removed) {
    if (const Status cut = CutToNothing(*file); !cut.ok()) CAIRN_LOG(Warning, "{}", cut.ToString());
  }
  return given_back;
}

Status LogChunkStore::CutToNothing(const SegmentFile& file) {
  CAIRN_ASSIGN_OR_RETURN(uint64_t size, file.Size());
  while (size > 0) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t before, BytesOnDisk(file));
    size -= std::min(size, kGiveBackStep);
    if (ftruncate(file.fd(), static_cast<off_t>(size)) != 0) return ErrnoStatus(errno, "empty " + file.path());
    CAIRN_ASSIGN_OR_RETURN(const uint64_t after, BytesOnDisk(file));
    RestFromGivingBack(before - std::min(before, after));
  }
  return Status::Ok();
}

Status LogChunkStore::EndQuarantines() {
  const uint64_t expired = quarantine_clock_.ExpiredUpTo(env_->WallSeconds(), env_->SteadySeconds());
  auto ended = index_->QuarantinesEndingBy(expired, kQuarantinesPerCall);
  if (!ended.ok()) return IndexError(ended.status());
  for (const ChunkId chunk : *ended) {
    std::lock_guard lock(mu_);
    CAIRN_ASSIGN_OR_RETURN(Present present, Load(chunk));
    if (!present.entry || present.entry->quarantine_until > expired) continue;  // renewed meanwhile
    CAIRN_RETURN_IF_ERROR(MakeAbsent(chunk, &present));
  }
  return Status::Ok();
}

Result<bool> LogChunkStore::IsEmpty(uint32_t number) {
  std::lock_guard lock(mu_);
  for (const auto& [chunk, shadow] : shadows_) {
    if (shadow.segments.contains(number)) return false;
  }
  return UseOf(number).bytes == 0;
}

bool LogChunkStore::IsDamaged(uint32_t number) const { return damaged_segments_.contains(number); }

SegmentUse LogChunkStore::UseOf(uint32_t number) const { return index_->segments().Get(number); }

Result<LogChunkStore::Victims> LogChunkStore::ChooseVictims() {
  CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, CurrentSpace());
  std::unique_lock lock(mu_);
  // Short of space, more is moved for less gain.
  const bool short_of_space = space.free_bytes < 2 * reserve_bytes_;
  // The active segment cannot shrink: when most of it is dead, close it. Short of space an eighth is enough, which
  // is what holes are punched for: a full disk takes no writes that would close it otherwise.
  const LogPosition end = log_->end();
  if (end.offset >= std::min(kMinActiveBytes, options_.segment_bytes / 4) &&
      KeptBytesOf(end.segment) * (short_of_space ? 8 : 2) <= end.offset * (short_of_space ? 7 : 1)) {
    if (const Status rolled = log_->Roll(); !rolled.ok() && rolled.code() != StatusCode::kNoSpace) return rolled;
  }
  // The survey needs no lock: a closed segment that no sync refers to can only lose live bytes.
  const uint32_t active = log_->end().segment;
  std::set<uint32_t> pinned;
  for (const auto& [chunk, shadow] : shadows_) {
    for (const auto& [number, bytes] : shadow.segments) pinned.insert(number);
  }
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
    if (damaged_segments_.contains(number) || (stuck != stuck_live_.end() && stuck->second == UseOf(number).bytes)) {
      // Stays: what its damaged heads said can be said again by nobody, and a rebuild of the index must find the hole. Or data in it cannot
      // be read; it goes when that was repaired. Or it cuts off its predecessor, and goes after that.
    } else if (live == 0 || live * (short_of_space ? 4 : 2) < size * (short_of_space ? 3 : 1)) {
      // Besides what lives, what has to be said again is written; how much that is, is known only of what this process said.
      const auto said = said_again_.find(number);
      const SegmentUse use = UseOf(number);
      const uint64_t to_move = use.bytes + use.extents * kMovedHeadBytes;
      mostly_dead.push_back({to_move + (said == said_again_.end() ? size / 16 : said->second.bytes), number});
      movable.push_back(number);
      continue;
    } else {
      movable.push_back(number);
      if (btrfs_) continue;  // holes would free nothing
    }
    // Heads stay. An older version did not count what was written to a segment.
    const SegmentUse use = UseOf(number);
    const auto punched = punched_live_.find(number);
    const uint64_t live_before = punched != punched_live_.end() ? punched->second : use.payload >= use.bytes ? use.payload : size;
    if (use.bytes + size / 8 > live_before || punch_bytes >= kMaxPunchedPerCall) continue;
    punch_bytes += size;
    victims.punch.push_back({number, use.bytes});
  }
  // The oldest first: what was erased has to be said again as long as there are older records of it, so emptying a segment full of
  // erasures before those that they are about gains nothing, again and again.
  uint64_t moved = 0;
  for (const Candidate& candidate : mostly_dead) {
    if (moved > 0 && moved + candidate.to_write > kMaxMovedPerCall) break;
    moved += candidate.to_write;
    victims.empty.push_back(candidate.number);
  }
  CAIRN_RETURN_IF_ERROR(AddVictimsUnderPressure(space, movable, &victims));
  return victims;
}

// Moving must not take what the checkpoint behind it needs: nothing would be given back, and what was moved be kept twice.
Status LogChunkStore::CheckRoomToMove(uint64_t bytes) {
  if (moved_since_asked_ == 0 || moved_since_asked_ + bytes > kMoveGrant) {
    CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, CurrentSpace());
    free_for_moves_ = space.free_bytes;
    moved_since_asked_ = 0;
  }
  // The index grows with each record, too.
  if (free_for_moves_ < moved_since_asked_ + bytes + CheckpointNeeds() + kMoveMargin) {
    return {StatusCode::kNoSpace, options_.directory + " has " + std::to_string(free_for_moves_) +
                                      " bytes free, too few to move what lives in mostly dead segments"};
  }
  moved_since_asked_ += bytes;
  moved_bytes_ += bytes;
  return Status::Ok();
}

// What a segment holds that emptying it would only write once more. Some of what was said again need not be any more when older
// segments are gone, so it is looked at again after a number of those that keeps the writing small beside what is given back.
uint64_t LogChunkStore::KeptBytesOf(uint32_t number) const {
  const auto said = said_again_.find(number);
  const bool holds = said != said_again_.end() &&
                     removed_segments_ - said->second.removed_before < std::max<uint64_t>(kLookAgainAfter, 4 * said_again_.size());
  // Tiny chunks are mostly heads, and would be again wherever they are moved.
  const SegmentUse use = UseOf(number);
  return use.bytes + use.extents * kMovedHeadBytes + (holds ? said->second.bytes : 0);
}

Result<std::vector<std::pair<uint64_t, uint64_t>>> LogChunkStore::DeadRanges(uint32_t number) {
  CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  SegmentScanner scanner(file, 0, size);
  std::vector<std::pair<uint64_t, uint64_t>> dead;
  while (const auto item = scanner.Next()) {
    if (item->record.payload_bytes == 0) continue;
    uint64_t from = item->record.extents.front().at.offset;
    const uint64_t end = from + item->record.payload_bytes;
    if (!SegmentLog::CanPunch(from, end)) continue;  // most small records: to ask the index about each would be the most of the work
    std::lock_guard lock(mu_);
    CAIRN_ASSIGN_OR_RETURN(const std::vector<Extent> live, LiveParts(item->record.chunk, item->record.extents));
    for (const Extent& part : live) {
      if (part.at.offset > from) dead.emplace_back(from, part.at.offset);
      from = part.at.offset + part.bytes;
    }
    if (from < end) dead.emplace_back(from, end);
  }
  return dead;
}

}  // namespace cairn::chunkserver
