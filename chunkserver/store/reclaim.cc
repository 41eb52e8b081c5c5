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
#include <chrono>
#include <thread>

#include "chunkserver/store/file_system.h"
#include "chunkserver/store/reclaim.h"
#include "chunkserver/store/replay.h"
#include "common/check.h"
#include "common/clock.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

constexpr int64_t kLongestWaitForRoomNanos = 8 * kNanosPerSecond;  // clients give up after 10 s
constexpr int kMaxFutileRounds = 4;
// A file system that is mounted with `discard` tells the disk of freed space a little later, and reads wait behind that: it counts as work.
constexpr uint64_t kGiveBackStep = 16ull << 20;

Result<uint64_t> BytesOnDisk(const SegmentFile& file) {
  struct stat stat {};
  if (fstat(file.fd(), &stat) != 0) return ErrnoStatus(errno, "stat " + file.path());
  return static_cast<uint64_t>(stat.st_blocks) * 512;
}

}  // namespace

void ReclaimRounds::WarnBeforeGivingBack(std::function<void(std::span<const uint32_t>)> warn) {
  const CheckpointGuard lock(checkpointer_);
  warn_ = std::move(warn);
}

Result<uint64_t> ReclaimRounds::Reclaim(const Rest& rest) {
  const CheckpointGuard one(checkpointer_);
  return ReclaimLocked(rest);
}

Status ReclaimRounds::RetryWithRoom(const std::function<Status()>& write) {
  const int64_t deadline_ns = SystemClock::Get()->NowNanos() + kLongestWaitForRoomNanos;
  for (int futile_rounds = 0;;) {
    if (const uint64_t end = log_->end().Pack(); nothing_to_reclaim_at_ != end) {
      if (const CheckpointGuard one(checkpointer_, std::try_to_lock); !one) {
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

Result<uint64_t> ReclaimRounds::ReclaimLocked(const Rest& rest) {
  ReclaimPace pace(rest, writer_);
  reclaim_again_ = false;
  nothing_to_reclaim_at_ = 0;
  Result<uint64_t> freed = ReclaimRound(pace);
  const WriteGuard lock(writer_);
  const uint64_t reclaimable = admission_.reclaimable_bytes();
  admission_.set_reclaimable_bytes(freed.ok() ? reclaimable - std::min(*freed, reclaimable) : 0);
  evacuator_.EndRound();
  return freed;
}

Result<uint64_t> ReclaimRounds::ReclaimRound(ReclaimPace& pace) {
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  if (const Status ended = quarantine_.EndQuarantines(); !ended.ok() && ended.code() != StatusCode::kNoSpace) return ended;
  CAIRN_ASSIGN_OR_RETURN(Victims victims, planner_.ChooseVictims());
  MakeRoomForReclaim(victims);
  if (victims.empty.empty() && victims.punch.empty()) {
    space_.TakeSpareSpace();
    return uint64_t{0};
  }

  Status stopped;
  CAIRN_ASSIGN_OR_RETURN(const std::vector<uint32_t> emptied, EvacuateAll(&victims, &stopped, pace));
  std::vector<std::vector<std::pair<uint64_t, uint64_t>>> holes;
  for (const Punch& victim : victims.punch) {
    CAIRN_ASSIGN_OR_RETURN(holes.emplace_back(), DeadRanges(victim.number));
  }
  if (options_.rules.Hold(StoreRule::kCheckpointBeforeSpace)) CAIRN_RETURN_IF_ERROR(checkpointer_.CheckpointLocked());
  if (options_.rules.Hold(StoreRule::kReadersBeforeSpace)) reader_.WaitForEarlierReads();
  if (warn_) {
    std::vector<uint32_t> concerned = emptied;
    for (const Punch& victim : victims.punch) concerned.push_back(victim.number);
    warn_(concerned);
  }

  CAIRN_ASSIGN_OR_RETURN(uint64_t given_back, RemoveEmptied(emptied, pace));
  if (given_back > 0 && planner_.under_pressure()) SettleFreeSpace(options_.directory);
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
    pace.RestFromGivingBack(before - std::min(before, after));
    if (punched.code() == StatusCode::kNoSpace) continue;  // a hole takes a block at times: once more, when there is one
    CAIRN_RETURN_IF_ERROR(punched);
    planner_.NotePunched({number, live});
    punched_any = true;
  }
  space_.TakeSpareSpace();
  given_back -= std::min(given_back, evacuator_.moved_bytes());
  reclaim_again_ = planner_.under_pressure() && (given_back > 0 || punched_any);
  if (!stopped.ok() && given_back == 0) return stopped;
  return given_back;
}

// On a full disk what is set aside for giving back is used now, if there is something to give back; and what the index holds in memory
// does not stay room that cannot be used. Is even that too little, nothing is moved.
void ReclaimRounds::MakeRoomForReclaim(const Victims& victims) {
  const bool something_to_give = !victims.empty.empty() || !victims.punch.empty();
  uint64_t needed = Evacuator::kMoveGrant;
  bool much_in_memory = false;
  {
    const WriteGuard lock(writer_);
    much_in_memory = index_->memory_bytes() > space_.checkpoint_memory_bytes() / 4;
    if (!victims.empty.empty()) needed = std::max(needed, planner_.KeptBytesOf(victims.empty.front()) + space_.room_to_move_bytes());
    needed += writer_.CheckpointNeeds();
  }
  if (!something_to_give && !much_in_memory) return;
  if (!checkpointer_.CheckRoomForCheckpoint(needed).ok() && much_in_memory) (void)checkpointer_.CheckpointLocked();
}

Result<std::vector<uint32_t>> ReclaimRounds::EvacuateAll(Victims* victims, Status* stopped, ReclaimPace& pace) {
  std::vector<uint32_t> emptied;
  for (const uint32_t number : victims->empty) {
    uint64_t live_bytes = 0;
    bool much_in_memory = false;
    {
      const WriteGuard lock(writer_);
      live_bytes = index_->segments().Get(number).bytes;
      // Nothing is freed before the round ends, and writers may be waiting for that.
      if (!emptied.empty() && live_bytes > 0 && evacuator_.moved_bytes() + live_bytes > victims->move_bytes) continue;
      much_in_memory = index_->memory_bytes() > space_.checkpoint_memory_bytes();
    }
    // What is said again fills the index's memory, and changes wait for a checkpoint when that is far over its bound.
    if (much_in_memory) {
      (void)checkpointer_.CheckpointLocked();
      evacuator_.ForgetFreeSpace();  // what was memory is on the disk now
    }
    // Without room to move more, those where nothing lives may still go.
    if (stopped->ok() || live_bytes == 0) {
      const Status evacuated = evacuator_.Evacuate(number, pace);
      if (evacuated.ok() && !planner_.IsDamaged(number)) {
        CAIRN_ASSIGN_OR_RETURN(const bool header_needed, CutsOffPredecessor(*log_, number));
        // Decided before the checkpoint: what becomes empty after it, by an overwrite, is not empty on disk.
        const WriteGuard lock(writer_);
        const uint64_t left = index_->segments().Get(number).bytes;
        if (left == 0 && !header_needed) {
          emptied.push_back(number);
          continue;
        }
        planner_.NoteStuck(number, left);  // not again before something has changed
      }
      if (!evacuated.ok() && evacuated.code() != StatusCode::kNoSpace) return evacuated;
      if (!evacuated.ok()) *stopped = evacuated;
    }
    // What is dead in the others goes without moving anything.
    const WriteGuard lock(writer_);
    live_bytes = index_->segments().Get(number).bytes;
    if (!planner_.WasPunched({number, live_bytes})) victims->punch.push_back({number, live_bytes});
  }
  return emptied;
}

Result<uint64_t> ReclaimRounds::RemoveEmptied(const std::vector<uint32_t>& emptied, ReclaimPace& pace) {
  uint64_t given_back = 0;
  std::vector<std::shared_ptr<SegmentFile>> removed;
  if (!emptied.empty()) CAIRN_RETURN_IF_ERROR(losses_.SaveSegmentList(emptied));  // first, or a crash would make them look lost
  for (const uint32_t number : emptied) {
    CAIRN_ASSIGN_OR_RETURN(const bool empty, IsEmpty(number));
    if (!empty) continue;
    CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
    CAIRN_ASSIGN_OR_RETURN(const uint64_t allocated, space_.btrfs() ? file->Size() : BytesOnDisk(*file));
    CAIRN_RETURN_IF_ERROR(log_->Remove(number));
    const WriteGuard lock(writer_);
    if (Status forgotten = index_->ForgetSegment(number); !forgotten.ok()) return directory_.IndexError(forgotten);
    planner_.NoteRemoved(number);
    losses_.NoteRemoved(number);
    given_back += allocated;
    removed.push_back(file);
  }
  if (removed.empty()) return given_back;
  CAIRN_RETURN_IF_ERROR(log_->SyncDirectory(SyncPoint::kSegmentsRemoved));
  // A client that reads by itself and hangs may hold it open for as long as it likes. Not earlier: an empty segment that is still there
  // after a loss of power would be taken for a damaged one.
  for (const auto& file : removed) {
    if (const Status cut = CutToNothing(*file, pace); !cut.ok()) CAIRN_LOG(Warning, "{}", cut.ToString());
  }
  return given_back;
}

Status ReclaimRounds::CutToNothing(const SegmentFile& file, ReclaimPace& pace) {
  CAIRN_ASSIGN_OR_RETURN(uint64_t size, file.Size());
  while (size > 0) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t before, BytesOnDisk(file));
    size -= std::min(size, kGiveBackStep);
    if (ftruncate(file.fd(), static_cast<off_t>(size)) != 0) return ErrnoStatus(errno, "empty " + file.path());
    CAIRN_ASSIGN_OR_RETURN(const uint64_t after, BytesOnDisk(file));
    pace.RestFromGivingBack(before - std::min(before, after));
  }
  return Status::Ok();
}

Result<bool> ReclaimRounds::IsEmpty(uint32_t number) {
  const WriteGuard lock(writer_);
  return !syncs_.PinnedSegments().contains(number) && index_->segments().Get(number).bytes == 0;
}

Result<std::vector<std::pair<uint64_t, uint64_t>>> ReclaimRounds::DeadRanges(uint32_t number) {
  CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  SegmentScanner scanner(file, 0, size);
  std::vector<std::pair<uint64_t, uint64_t>> dead;
  while (const auto item = scanner.Next()) {
    if (item->record.payload_bytes == 0) continue;
    uint64_t from = item->record.extents.front().at.offset;
    const uint64_t end = from + item->record.payload_bytes;
    if (!SegmentLog::CanPunch(from, end)) continue;  // most small records: to ask the index about each would be the most of the work
    const WriteGuard lock(writer_);
    CAIRN_ASSIGN_OR_RETURN(const std::vector<Extent> live, evacuator_.LiveParts(item->record.chunk, item->record.extents));
    for (const Extent& part : live) {
      if (part.at.offset > from) dead.emplace_back(from, part.at.offset);
      from = part.at.offset + part.bytes;
    }
    if (from < end) dead.emplace_back(from, end);
  }
  if (dead.empty() || !options_.rules.Hold(StoreRule::kSharedBlocksAreKept)) return dead;
  return WithoutSharedBlocks(number, dead);
}

// Only after the writers were asked: a fork in between would be missed. What no member has any more, none can get again.
Result<ReclaimRounds::Ranges> ReclaimRounds::WithoutSharedBlocks(uint32_t number, const Ranges& ranges) {
  const auto families = index_->families().In(number);
  if (!families.ok()) return directory_.IndexError(families.status());
  std::map<uint64_t, uint64_t> kept;
  for (const ChunkId family : *families) {
    const WriteGuard lock(writer_);
    auto shared = SharedBlocks::Collect(*index_, family, number);
    if (!shared.ok()) return directory_.IndexError(shared.status());
    for (const auto& [offset, block] : shared->by_offset()) kept[offset] = offset + block.bytes;
  }
  Ranges dead;
  for (auto [from, end] : ranges) {
    for (auto block = kept.lower_bound(from); block != kept.end() && block->first < end; ++block) {
      if (block->first > from) dead.emplace_back(from, block->first);
      from = block->second;
    }
    if (from < end) dead.emplace_back(from, end);
  }
  return dead;
}

}  // namespace cairn::chunkserver
