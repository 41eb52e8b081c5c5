#include "chunkserver/store/space_admission.h"

#include <algorithm>

#include "common/clock.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

constexpr int64_t kAskForSpaceEvery = 200 * kNanosPerMilli;
// While so much is free beside what the index needs, the file system is not asked for each delete.
constexpr uint64_t kAmpleBytes = 64ull << 20;
constexpr int kDeletesPerCheck = 1000;

}  // namespace

Status SpaceAdmission::CheckRoom(uint64_t bytes) {
  written_at_s_ = env_->SteadySeconds();
  const int64_t now = SystemClock::Get()->NowNanos();
  if (writer_.appended_bytes() + bytes > granted_until_bytes_ ||
      now - room_checked_at_ns_ > kAskForSpaceEvery) {
    CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, space_.CurrentSpace());
    room_checked_at_ns_ = now;
    // Other programs use this file system too, so check again well before the margin is used up. Spare space
    // that was released must be allocated again.
    const uint64_t kept = options_.rules.Hold(StoreRule::kReserveIsKept)
                              ? space_.reserve_bytes() + directory_.spare().missing_bytes()
                              : 0;
    const int64_t margin = static_cast<int64_t>(space.free_bytes) - static_cast<int64_t>(kept);
    if (margin < static_cast<int64_t>(bytes)) {
      granted_until_bytes_ = writer_.appended_bytes();
      if (!room_full_ && reclaimable_bytes_ == 0) {
        CAIRN_LOG(Warning, "{}: full: {} bytes free, {} are kept in reserve; writes are refused",
                  options_.directory, space.free_bytes, kept);
      }
      room_full_ = true;
      return {StatusCode::kNoSpace, "the disk " + options_.directory +
                                        " is full: " + std::to_string(space.free_bytes) +
                                        " bytes free, of which " + std::to_string(kept) +
                                        " are kept for deletes and repair; delete something or add space"};
    }
    room_full_ = false;
    granted_until_bytes_ = writer_.appended_bytes() + std::max(static_cast<uint64_t>(margin / 4), bytes);
  }
  return Status::Ok();
}

// A damaged or lagging replica has to be repairable on a full disk.
Status SpaceAdmission::CheckRoomToSync(const PresentReplica& present, uint64_t bytes) {
  Status room = CheckRoom(bytes);
  if (room.code() != StatusCode::kNoSpace || present.state.accepted == Stamp{}) return room;
  CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, space_.CurrentSpace());
  const uint64_t kept = space_.reserve_bytes() - space_.reserve_bytes() / kRepairPartOfReserve +
                        directory_.spare().missing_bytes();
  return space.free_bytes >= kept + bytes ? Status::Ok() : room;
}

void SpaceAdmission::MakeRoomToDelete() {
  const auto space = env_->Space(options_.directory);
  if (space.ok() && space->free_bytes < space_.checkpoint_memory_bytes() + space_.checkpoint_slack_bytes() +
                                            space_.room_to_move_bytes())
    index_->RemoveOldFiles();
}

Status SpaceAdmission::CheckRoomToDelete(uint64_t leave_bytes) {
  const int64_t now = SystemClock::Get()->NowNanos();
  if (deletes_left_ > 0 && now - deletes_checked_at_ns_ < kAskForSpaceEvery) {
    --deletes_left_;
    return Status::Ok();
  }
  const uint64_t needed = writer_.CheckpointNeeds() + leave_bytes;
  const uint64_t missing_before = directory_.spare().missing_bytes();
  CAIRN_ASSIGN_OR_RETURN(const uint64_t free_bytes, space_.FreeFor(needed, "deletes", index_));
  if (directory_.spare().missing_bytes() != missing_before) writer_.WantCheckpoint();
  if (free_bytes < needed) {
    return {StatusCode::kNoSpace,
            "the disk " + options_.directory + " is full, including its reserve: with " +
                std::to_string(free_bytes) +
                " bytes free, deletes wait until the space of earlier ones is given back"};
  }
  deletes_checked_at_ns_ = now;
  deletes_left_ = free_bytes - needed > kAmpleBytes ? kDeletesPerCheck : 0;
  return Status::Ok();
}

}  // namespace cairn::chunkserver
