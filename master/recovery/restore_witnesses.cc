#include "master/recovery/restore_witnesses.h"

#include <utility>

#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/state/chunks/adoption.h"
#include "master/state/queries.h"
#include "master/state/snapshots/past_restores.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {

void RestoreWitnesses::OnRegistered(const proto::Register& request) {
  const uint64_t adoption = AdoptionId(pipeline_.reader());
  if (adoption == 0 || request.restores().ByteSizeLong() > kBlockBytes) return;
  for (PastRestore restore : request.restores().restores()) {
    restore.set_forgotten_by(adoption);
    bool added = false;
    pipeline_.Write([&](MetaTxn* txn) { added = AddPastRestore(txn, restore); });
    const InodeId root = RootOfVolume(restore.volume());
    if (!added || !InodeExists(pipeline_.reader(), root)) continue;
    events_.Add(
        Severity::kWarning, "restore.snapshot",
        PathOf(pipeline_.reader(), root) +
            " was restored to a snapshot after the backup. Names are as in the backup, and files "
            "that changed between that snapshot and the backup may be as before the snapshot's restore");
  }
}

void RestoreWitnesses::OnHeartbeat(const proto::Heartbeat& heartbeat, proto::HeartbeatReply* reply) {
  proto::SnapshotRestores all = PastRestores(pipeline_.reader());
  const uint64_t newest = all.restores().empty() ? 0 : all.restores().rbegin()->chunks_below();
  if (std::exchange(newest_, newest) != newest) newest_index_ = pipeline_.log_index();
  if (heartbeat.newest_restore() >= newest || pipeline_.durable_index() < newest_index_) return;
  for (PastRestore& restore : *all.mutable_restores()) restore.clear_forgotten_by();
  *reply->mutable_restores() = std::move(all);
}

}  // namespace cairn::master
