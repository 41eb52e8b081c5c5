#include "master/repair/power_loss.h"

#include <algorithm>

#include "master/chunks/delete_procedure.h"
#include "master/chunks/reconfigurations.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/lost_disks.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr size_t kMostProceduresAtOnce = 256;

// It has less than the seal, and no disk that could have more is away.
bool LacksItForGood(const PowerLossRecovery::Deps& deps, const MemberFacts& member, const proto::ChunkRecord& record) {
  if (member.condition != ReplicaCondition::kStale && member.condition != ReplicaCondition::kMissing) return false;
  const ServerInfo& server = *deps.servers.Find(member.server);
  return std::ranges::none_of(server.roster, [](const proto::DiskRecord& disk) { return disk.missing() || disk.failed(); }) &&
         std::ranges::none_of(server.disks, &proto::DiskInfo::failed) && !LostDiskSince(deps.meta, member.server, Epoch(record.sealed().epoch()));
}

}  // namespace

void PowerLossRecovery::RecoverFromPowerLoss(const ChunkFacts& facts, const proto::ChunkRecord& record, uint64_t damaged_chunks) {
  const Stamp sealed = FromProto(record.sealed());
  if (record.state() != proto::CHUNK_SEALED || facts.recovering || FromProto(record.durable()) >= sealed) return;
  if (!std::ranges::all_of(facts.members, [&](const MemberFacts& member) { return LacksItForGood(deps_, member, record); })) return;
  if (!facts.spares.empty()) return;  // the seal survives elsewhere
  if (facts.members.size() < 2) return;  // damage to one disk looks just the same
  const bool busy = deps_.reconfigurations.size() >= kMostProceduresAtOnce + damaged_chunks;  // those only wait
  if (busy || deps_.deletes.Concerns(facts.chunk)) return;
  if (deps_.sessions.InGrace(deps_.time.now())) return;  // nobody knows yet who has the file cached

  // What mounts have cached of it is about to be untrue. They cannot read it again before the procedure has ended.
  deps_.broker.RecallFilesOf(facts.chunk, record);
  ReconfigureRequest request;
  request.chunk = facts.chunk;
  request.purpose = replication::ReconfigurePurpose::kRepair;
  request.reason = "no member has " + ToString(sealed) + ", which was never fsynced";
  deps_.reconfigurations.Start(std::move(request), nullptr);
}

}  // namespace cairn::master
