#include "master/snapshots/snapshot_taker.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "common/escape.h"
#include "master/log/space_guard.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/volume_gate.h"
#include "master/snapshots/snapshot_remover.h"
#include "master/snapshots/take_op.h"
#include "master/state/records.h"
#include "master/state/snapshots/schedules.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxTakeFailures = 256;

}  // namespace

Status SnapshotTaker::Check(const proto::SnapshotRecord& wanted) const {
  if (!CheckName(wanted.name()).ok())
    return {StatusCode::kInvalidArgument,
            "a snapshot's name has 1 to 255 bytes, no '/', and is not '.' or '..'"};
  if (wanted.guid().size() != sizeof(Uuid))
    return {StatusCode::kInvalidArgument, "a snapshot's guid has 16 bytes"};
  size_t count = 0;
  for (const proto::SnapshotRecord& other : SnapshotsOf(deps_.meta, wanted.volume())) {
    if (other.state() == proto::SNAPSHOT_REMOVING) continue;
    ++count;
    if (other.name() == wanted.name() || other.guid() == wanted.guid()) {
      return {StatusCode::kAlreadyExists, "snapshot '" + EscapeLine(other.name()) +
                                              "' exists already: remove it, or choose another " +
                                              (wanted.received() ? "volume" : "name")};
    }
  }
  // The volume's owner can stop a schedule on hold neither by taking its names, nor its room.
  if (IsOnHold(deps_.meta, wanted)) return Status::Ok();
  for (const proto::SnapshotSchedule& schedule : SchedulesOf(deps_.meta, wanted.volume())) {
    constexpr size_t kStampBytes = sizeof "20270131T140000Z";  // with the dash
    if (schedule.held() && wanted.name().starts_with(schedule.name() + "-") &&
        wanted.name().size() == schedule.name().size() + kStampBytes)
      return {StatusCode::kNotPermitted, "such names belong to the schedule '" + EncodeName(schedule.name()) +
                                             "', which is on hold: choose another"};
  }
  if (count < kMaxSnapshotsPerVolume) return Status::Ok();
  return {StatusCode::kNoSpace, "a volume has at most " + std::to_string(kMaxSnapshotsPerVolume) +
                                    " snapshots: make room with `cairn snapshot remove`"};
}

Result<TakeProgress> SnapshotTaker::Take(const proto::SnapshotRecord& wanted, const std::string& actor,
                                         SpaceMeter::Asker asker) {
  if (!remover_.DiscardAbandoned()) return TakeProgress{.text = "clients are reconnecting to the master"};
  const uint64_t volume = wanted.volume();
  std::erase_if(running_, [this](const auto& entry) {
    return deps_.scheduler.FindOperation<Operation>(entry.second.operation) == nullptr;
  });
  const auto running = running_.find(volume);
  const auto waits = [&] {
    return TakeProgress{
        .text = deps_.scheduler.FindOperation<Operation>(running->second.operation)->WaitReason()};
  };
  if (running != running_.end() && running->second.guid == wanted.guid()) return waits();

  for (const proto::SnapshotRecord& other : SnapshotsOf(deps_.meta, volume)) {
    if (other.state() == proto::SNAPSHOT_READY && other.guid() == wanted.guid() &&
        other.name() == wanted.name())
      return TakeProgress{.done = true};
  }
  const auto failure = std::ranges::find_if(
      failures_, [&](const Failure& each) { return each.volume == volume && each.guid == wanted.guid(); });
  if (failure != failures_.end()) {
    Status status = std::move(failure->status);
    failures_.erase(failure);
    return status;
  }
  if (running != running_.end()) return waits();

  CAIRN_RETURN_IF_ERROR(Check(wanted));
  if (!wanted.received()) {
    CAIRN_RETURN_IF_ERROR(deps_.space.MutationsAllowed());
    if (deps_.gate.IsClosing(volume)) return TakeProgress{.text = "the volume is being restored or received"};
    CAIRN_ASSIGN_OR_RETURN(const bool room, IsOnHold(deps_.meta, wanted)
                                                ? Result<bool>(true)
                                                : meter_.HasRoom(volume, wanted.guid(), asker));
    if (!room) return TakeProgress{.text = "the space of the snapshots is being counted"};
  }
  const auto failed = [this, volume, guid = wanted.guid()](const Status& status) {
    if (failures_.size() == kMaxTakeFailures) failures_.pop_front();
    failures_.push_back({volume, guid, status});
  };
  auto operation = std::make_unique<TakeSnapshotOp>(deps_, take_deps_, remover_, wanted, actor, failed);
  running_[volume] = {wanted.guid(), deps_.scheduler.StartOperation(std::move(operation))};
  return TakeProgress{.text = "writers are flushing"};
}

}  // namespace cairn::master
