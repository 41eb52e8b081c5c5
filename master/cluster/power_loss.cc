#include "master/cluster/power_loss.h"

#include <algorithm>

#include "master/cluster/repair_manager.h"
#include "master/core/core.h"
#include "master/core/delete_procedure.h"
#include "master/core/reconfigure_op.h"
#include "master/state/chunk_queries.h"
#include "master/state/lost_disks.h"

namespace cairn::master {
namespace {

constexpr size_t kMostProceduresAtOnce = 256;

// It has less than the seal, and no disk that could have more is away.
bool LacksItForGood(Core& core, const MemberFacts& member, const proto::ChunkRecord& record) {
  if (member.condition != ReplicaCondition::kStale && member.condition != ReplicaCondition::kMissing) return false;
  const ServerInfo& server = *core.servers().Find(member.server);
  return std::ranges::none_of(server.roster, [](const proto::DiskRecord& disk) { return disk.missing() || disk.failed(); }) &&
         std::ranges::none_of(server.disks, &proto::DiskInfo::failed) && !LostDiskSince(core.txn(), member.server, Epoch(record.sealed().epoch()));
}

}  // namespace

void RecoverFromPowerLoss(Core& core, const ChunkFacts& facts, const proto::ChunkRecord& record) {
  const Stamp sealed = FromProto(record.sealed());
  if (record.state() != proto::CHUNK_SEALED || facts.recovering || FromProto(record.durable()) >= sealed) return;
  if (!std::ranges::all_of(facts.members, [&](const MemberFacts& member) { return LacksItForGood(core, member, record); })) return;
  if (!facts.spares.empty()) return;  // the seal survives elsewhere
  if (facts.members.size() < 2) return;  // damage to one disk looks just the same
  const bool busy = core.running().reconfigurations.size() >= kMostProceduresAtOnce + core.repair().counters().damaged;  // those only wait
  if (busy || DeleteProcedure::Concerns(core, facts.chunk)) return;
  if (core.sessions().InGrace(core.now())) return;  // nobody knows yet who has the file cached

  // What mounts have cached of it is about to be untrue. They cannot read it again before the procedure has ended.
  core.SendRecalls(core.leases().RecallOthers(InodeId(record.inode()), SessionId{}, LeaseMode::kNone, false, core.now()));
  ReconfigureRequest request;
  request.chunk = facts.chunk;
  request.purpose = replication::ReconfigurePurpose::kRepair;
  request.reason = "no member has " + ToString(sealed) + ", which was never fsynced";
  ReconfigureOp::Start(core, std::move(request), nullptr);
}

}  // namespace cairn::master
