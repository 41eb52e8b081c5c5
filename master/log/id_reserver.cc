#include "master/log/id_reserver.h"

#include <utility>

#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/runtime/options.h"

namespace cairn::master {

void IdReserver::ApplyReservation() {
  proto::LogCommand command;
  *command.mutable_reserve_ids() = deps_.ids.Reserve();
  deps_.pipeline.Apply(command);
}

Status IdReserver::ReserveNow() {
  ApplyReservation();
  CAIRN_RETURN_IF_ERROR(deps_.pipeline.Commit());
  if (deps_.options.rules.Hold(ServiceRule::kIdsReservedDurably))
    CAIRN_RETURN_IF_ERROR(deps_.pipeline.Sync());
  deps_.ids.Reserved();
  return Status::Ok();
}

void IdReserver::EnsureIds() {
  if (deps_.ids.Exhausted()) {
    // Asked for long before this point; the disk is slower than the cluster grows, so wait for it.
    if (!deps_.pipeline.CommitAndSync()) return;
    deps_.pipeline.RunDurable();
    if (!deps_.ids.Exhausted()) return;
    if (Status status = ReserveNow(); !status.ok()) deps_.pipeline.Fail(std::move(status));
  } else if (deps_.ids.WantsReservation()) {
    ApplyReservation();
    deps_.pipeline.WhenEventuallyDurable(deps_.pipeline.log_index(), [this] { deps_.ids.Reserved(); });
  }
}

}  // namespace cairn::master
