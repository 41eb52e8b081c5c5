#include "master/cluster/power_loss.h"

#include <algorithm>

#include "master/cluster/event_log.h"
#include "master/core/core.h"
#include "master/core/delete_procedure.h"
#include "master/core/reconfigure_op.h"
#include "master/state/chunk_queries.h"
#include "master/state/lost_disks.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr size_t kMostProceduresAtOnce = 256;

// It has less than the seal, and no disk that could have more is away.
bool LacksItForGood(Core& core, const MemberFacts& member, const proto::ChunkRecord& record) {
  if (member.condition != ReplicaCondition::kStale && member.condition != ReplicaCondition::kMissing) return false;
  const ServerInfo& server = *core.servers().Find(member.server);
  return std::ranges::none_of(server.roster, [](const proto::DiskRecord& disk) { return disk.missing() || disk.failed(); }) &&
         std::ranges::none_of(server.disks, &proto::DiskInfo::failed) && !LostDiskSince(core.txn(), member.server, Epoch(record.epoch()));
}

}  // namespace

void RecoverFromPowerLoss(Core& core, const ChunkFacts& facts, const proto::ChunkRecord& record) {
  const Stamp sealed = FromProto(record.sealed());
  if (record.state() != proto::CHUNK_SEALED || facts.recovering || FromProto(record.durable()) >= sealed) return;
  if (!std::ranges::all_of(facts.members, [&](const MemberFacts& member) { return LacksItForGood(core, member, record); })) return;
  if (core.running().reconfigurations.size() >= kMostProceduresAtOnce || DeleteProcedure::Concerns(core, facts.chunk)) return;
  if (core.sessions().InGrace(core.now())) return;  // nobody knows yet who has the file cached

  // What mounts have cached of it is about to be untrue. They cannot read it again before the procedure has ended.
  const InodeId inode(record.inode());
  core.SendRecalls(core.leases().RecallOthers(inode, SessionId{}, LeaseMode::kNone, false, core.now()));
  ReconfigureRequest request;
  request.chunk = facts.chunk;
  request.purpose = replication::ReconfigurePurpose::kRepair;
  request.reason = "no member has " + ToString(sealed) + ", which was never fsynced";
  ReconfigureOp::Start(core, std::move(request), [&core, chunk = facts.chunk, inode, sealed](const Status& status) {
    const auto now = ChunkRecordOf(core.txn(), chunk);
    if (!status.ok() || !now || now->state() != proto::CHUNK_SEALED || FromProto(now->base()) >= sealed) return;
    core.events().Add(Severity::kWarning, "chunk.rolled-back",
                      PathOf(core.txn(), inode) + ": all copies of chunk " + ToString(chunk) + " lost power before its last changes were synced; " +
                          "these are gone, what was fsynced is there",
                      {.chunk = chunk, .inode = inode});
  });
}

}  // namespace cairn::master
