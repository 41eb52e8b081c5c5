#include "master/leader/effect_dispatcher.h"

#include <algorithm>
#include <string>
#include <vector>

#include "common/log.h"
#include "master/chunks/chunk_history.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/recover_op.h"
#include "master/cold/cold_keeper.h"
#include "master/gc/erasure.h"
#include "master/gc/reclaim_op.h"
#include "master/gc/released_chunks.h"
#include "master/health/health_watch.h"
#include "master/health/policy_change.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/quota/credit_table.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/conversions.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/term.h"
#include "master/servers/server_registry.h"
#include "master/sessions/file_locks.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/transactions/objects.h"
#include "master/state/trash.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr size_t kEffectsPage = 1000;

}  // namespace

void EffectDispatcher::Dispatch(const Effects& effects, const proto::LogCommand& command) {
  UpdateLeases(effects);
  deps_.credits.OnApplied(effects);
  StartRecoveries(effects);
  UpdateChunks(effects);
  for (InodeId orphan : effects.orphans_released) deps_.reclaims.Ensure(orphan);
  UpdatePolicies(effects, command);
}

void EffectDispatcher::UpdateLeases(const Effects& effects) {
  for (const LeaseChange& ended : effects.leases_ended) {
    deps_.broker.OnWriteLeaseEnded(ended);
  }
  for (InodeId gone : effects.inodes_removed) {
    for (const HeldLease& held : deps_.leases.Holders(gone)) {
      deps_.leases.Returned(gone, held.session, held.number, LeaseMode::kNone);
    }
    deps_.file_locks.InodeGone(gone);
    deps_.scheduler.WakeInode(gone);
  }
  for (const LeaseChange& granted : effects.leases_granted) {
    deps_.broker.OnWriteLeaseGranted(granted);
  }
}

void EffectDispatcher::StartRecoveries(const Effects& effects) {
  std::vector<InodeId> to_recover;
  for (ChunkId chunk : effects.chunks_to_recover) {
    auto record = ChunkRecordOf(deps_.meta, chunk);
    if (!record) continue;
    const InodeId inode(record->inode());
    if (std::find(to_recover.begin(), to_recover.end(), inode) == to_recover.end())
      to_recover.push_back(inode);
    deps_.history.Add(
        chunk, deps_.time.wall(),
        "its writer (session " + std::to_string(record->writer_session()) + ") is gone: recovery starts");
  }
  for (InodeId inode : to_recover) deps_.recoveries.Ensure(inode);
  for (InodeId inode : effects.cuts) deps_.recoveries.EnsureCut(inode);
}

void EffectDispatcher::UpdateChunks(const Effects& effects) {
  for (ChunkId chunk : effects.chunks_deleting) {
    deps_.history.Add(chunk, deps_.time.wall(), "its delete was committed");
    deps_.erasure.Add(chunk, deps_.pipeline.log_index());
    deps_.repair.Forget(chunk);
  }
  for (ChunkId chunk : effects.chunks_dropped) deps_.repair.Forget(chunk);
  if (!effects.chunks_released.empty()) deps_.released.Ensure();
  // A loss of power could bring the other reference back, which must not show later writes.
  for (InodeId file : effects.sole_owners)
    deps_.reconfigurations.HoldWriters(file, deps_.pipeline.log_index());
  for (ChunkId chunk : effects.chunks_damaged) {
    auto record = ChunkRecordOf(deps_.meta, chunk);
    deps_.history.Add(chunk, deps_.time.wall(), "damaged: " + (record ? record->detail() : std::string()));
    deps_.events.Add(
        Severity::kError, "chunk.damaged",
        "chunk " + ToString(chunk) + " is waiting for replicas: " + (record ? record->detail() : ""),
        {.chunk = chunk, .inode = InodeId(record ? record->inode() : 0)});
  }
  for (ChunkId chunk : effects.chunks_sealed) {
    if (auto record = ChunkRecordOf(deps_.meta, chunk)) {
      if (record->sealed().epoch() == record->epoch()) {
        for (uint32_t carrier : record->carriers())
          deps_.audit.OnSealed(chunk, ServerId(carrier), Epoch(record->epoch()));
      } else {
        // The writer never began: the older seal stands, and nobody confirmed it now. What its members
        // reported while the chunk was open was not compared.
        for (uint32_t member : record->members()) deps_.audit.Ask(chunk, ServerId(member));
      }
      if (record->carriers_size() >= record->members_size() &&
          record->members_size() >= static_cast<int>(record->replicas()) && !deps_.repair.Lowering(chunk)) {
        deps_.repair.TellClasses(chunk, *record);
        continue;  // all there: nothing to look at
      }
    }
    deps_.repair.OnSealed(chunk);
  }
  for (ChunkId chunk : effects.chunks_configured) deps_.repair.Look(chunk);
}

void EffectDispatcher::UpdatePolicies(const Effects& effects, const proto::LogCommand& command) {
  const auto actor = [&] {
    const std::string uid = "uid " + std::to_string(command.credentials().uid());
    const Session* session = deps_.sessions.Find(SessionId(command.session()));
    return session == nullptr || session->principal.anonymous() ? uid
                                                                : session->rights.name + " (" + uid + ")";
  };
  if (command.session() != 0 && command.has_undelete() && !effects.inodes.empty()) {
    const InodeId inode(command.undelete().inode());
    deps_.events.Add(Severity::kInfo, "trash.restored",
                     PathOf(deps_.meta, inode) + " was restored from the trash",
                     {.inode = inode, .by = actor()});
  }
  if (command.session() != 0 && command.has_trash_purge() && !effects.orphans_released.empty()) {
    deps_.events.Add(
        Severity::kInfo, "trash.emptied",
        "entries of the trash deleted for good: " + std::to_string(effects.orphans_released.size()),
        {.by = actor()});
  }
  for (const auto& [changed, before] : effects.policies_changed) {
    if (command.has_change_volume()) break;  // has an event of its own
    deps_.events.Add(Severity::kInfo, "policy.changed",
                     "the policy of " + PathOf(deps_.meta, changed) + ": " +
                         PolicyChangeText(before, OwnPolicy(deps_.meta, changed).value_or(proto::Policy())),
                     {.inode = changed, .by = actor()});
  }
  // A file may have come under another policy. One with several names follows the next when it loses one.
  const bool moved =
      command.rename().parent() != command.rename().new_parent() || command.has_undelete() ||
      (command.has_staging() && !effects.directories.empty()) ||
      (command.has_transaction() && effects.directories.size() > 1) ||
      (command.has_transaction() && effects.last_name_gone.empty() && !effects.inodes.empty()) ||
      (command.has_unlink() && effects.last_name_gone.empty());
  // It may also have dodged the walk after the removal of the last policy.
  if (moved && (LoadCounters(deps_.meta).policies() > 1 || deps_.repair.scanning_below()) &&
      !IsObjectTransaction(command.transaction()))
    deps_.repair.ScanSoon();
  for (const auto& [changed, before] : effects.policies_changed) {
    deps_.repair.ScanBelow(changed);
    deps_.health.AwaitScan();
    deps_.cold.OnPolicyChanged(changed);
  }
}

void EffectDispatcher::LoadState() {
  size_t write_leases = 0;
  for (InodeId after;;) {
    const std::vector<WriteLease> page = AllWriteLeases(deps_.meta, after, kEffectsPage);
    for (const WriteLease& lease : page) {
      after = lease.inode;
      if (lease.vanished || deps_.sessions.Find(lease.session) == nullptr) {
        deps_.recoveries.Ensure(lease.inode);
        continue;
      }
      deps_.leases.Grant(lease.inode, lease.session, LeaseMode::kWrite, lease.lease, deps_.time.now());
      if (const auto record = InodeRecordOf(deps_.meta, lease.inode); record && IsDirectory(*record))
        deps_.leases.MarkDirectory(lease.inode, record->volume());
      ++write_leases;
    }
    deps_.pipeline.KeepLeading();
    if (page.size() < kEffectsPage) break;
  }
  deps_.recoveries.ResumeCuts();
  deps_.credits.Start();
  deps_.repair.ResumeInterrupted(ChunkId{});
  deps_.erasure.Resume();
  deps_.reclaims.Resume(InodeId{});
  deps_.released.Ensure();
  deps_.repair.StartScan();
  CAIRN_LOG(Info, "cluster {}: log index {}, {} servers, {} sessions and {} write leases recorded, grace {}",
            deps_.identity.cluster_id, deps_.pipeline.log_index(), deps_.servers.all().size(),
            deps_.sessions.all().size(), write_leases,
            FormatSeconds(deps_.sessions.GraceLeft(deps_.time.now())));
}

}  // namespace cairn::master
