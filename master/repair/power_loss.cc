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
constexpr int64_t kRollbackStuckNanos = 5 * kNanosPerSecond;  // it only waits, and leaves its place to another

// It has less than the seal, and no disk that could have more is away.
bool LacksItForGood(const PowerLossRecovery::Deps& deps, const MemberFacts& member, const proto::ChunkRecord& record) {
  if (member.condition != ReplicaCondition::kStale && member.condition != ReplicaCondition::kMissing) return false;
  const ServerInfo& server = *deps.servers.Find(member.server);
  return std::ranges::none_of(server.roster, [](const proto::DiskRecord& disk) { return disk.missing() || disk.failed(); }) &&
         std::ranges::none_of(server.disks, &proto::DiskInfo::failed) && !LostDiskSince(deps.meta, member.server, Epoch(record.sealed().epoch()));
}

}  // namespace

bool PowerLossRecovery::SealIsGone(const ChunkFacts& facts, const proto::ChunkRecord& record) const {
  if (record.state() != proto::CHUNK_SEALED || record.has_stripe() || facts.recovering) return false;
  if (FromProto(record.durable()) >= FromProto(record.sealed())) return false;
  if (!facts.spares.empty()) return false;  // the seal survives elsewhere
  if (facts.members.size() < 2) return false;  // damage to one disk looks just the same
  return std::ranges::all_of(facts.members, [&](const MemberFacts& member) { return LacksItForGood(deps_, member, record); });
}

void PowerLossRecovery::Start(ChunkId chunk, const proto::ChunkRecord& record) {
  if (deps_.deletes.Concerns(chunk)) return;
  if (deps_.sessions.InGrace(deps_.time.now())) return;  // nobody knows yet who has the file cached

  // What mounts have cached of it is about to be untrue. They cannot read it again before the procedure has ended.
  deps_.broker.RecallFilesOf(chunk, record);
  ReconfigureRequest request;
  request.chunk = chunk;
  request.purpose = replication::ReconfigurePurpose::kRepair;
  request.reason = "no replica has version " + ToString(FromProto(record.sealed())) + ", which was never fsynced";
  running_[chunk] = deps_.time.now();
  deps_.reconfigurations.Start(std::move(request), [this, chunk](const Status&) { running_.erase(chunk); });
}

size_t PowerLossRecovery::CountYoung() const {
  return static_cast<size_t>(std::ranges::count_if(running_, [&](const auto& each) { return deps_.time.now() - each.second < kRollbackStuckNanos; }));
}

std::vector<ChunkId> PowerLossRecovery::TakeDue() {
  std::vector<ChunkId> due;
  for (size_t busy = CountYoung(); busy < kMostProceduresAtOnce && !queued_.empty(); ++busy) due.push_back(queued_.extract(queued_.begin()).value());
  return due;
}

}  // namespace cairn::master
