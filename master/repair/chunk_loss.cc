#include "master/repair/chunk_loss.h"

#include <algorithm>

#include "master/chunks/reconfigurations.h"
#include "master/chunks/reconfigure_op.h"
#include "master/repair/chunk_policy.h"
#include "master/repair/repair_manager.h"
#include "master/repair/stripe_planner.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"

namespace cairn::master {

std::string_view LossKindName(LossKind kind) {
  switch (kind) {
    case LossKind::kNoCopy:
      return "no-copy";
    case LossKind::kStaleCopies:
      return "stale-copies";
    case LossKind::kUndecided:
      return "undecided";
    case LossKind::kBadBlocks:
      return "bad-blocks";
  }
  return "unknown";
}

std::optional<ChunkLoss> LossFinder::LossOf(ChunkId chunk, const proto::ChunkRecord& record) {
  if (!deps_.repair.settled() || record.state() == proto::CHUNK_DELETING) return std::nullopt;
  const bool report_pending = std::ranges::any_of(record.members(), [this](uint32_t member) {
    const ServerInfo* server = deps_.servers.Find(ServerId(member));
    return server != nullptr && server->up && !server->reported;
  });
  if (report_pending) return std::nullopt;
  if (record.state() == proto::CHUNK_DAMAGED) return ChunkLoss{LossKind::kStaleCopies, record.detail()};

  const ChunkFacts facts = deps_.repair.FactsOf(chunk, record);
  const auto count = [&facts](ReplicaCondition condition) {
    return static_cast<size_t>(std::ranges::count(facts.members, condition, &MemberFacts::condition));
  };
  const Survival survival = SurvivalOf(facts);
  const bool lacks_blocks = survival.lacks_blocks(deps_.repair.HealingFailed(chunk));
  if (facts.data_fragments != 0) {
    if (survival.gone()) return ChunkLoss{LossKind::kNoCopy, TooFewFragments(facts)};
    if (!lacks_blocks) return std::nullopt;
    return ChunkLoss{LossKind::kBadBlocks, "a block is bad in too many of the fragments that can be reached"};
  }
  const size_t up = facts.members.size() - count(ReplicaCondition::kDown);
  if (const ReconfigureOp* procedure = deps_.reconfigurations.Running(chunk)) {
    if (procedure->source_is_corrupt()) return ChunkLoss{LossKind::kBadBlocks, procedure->WaitReason()};
    if (!procedure->Undecided()) return std::nullopt;
    return ChunkLoss{up == 0 ? LossKind::kNoCopy : LossKind::kUndecided, procedure->WaitReason()};
  }
  // Its writer may be a silent client, for which no recovery begins.
  if (facts.open && std::ranges::all_of(facts.members, &MemberFacts::removed))
    return ChunkLoss{LossKind::kNoCopy, "all its servers were removed while it was being written"};
  if (facts.open || facts.recovering) return std::nullopt;

  if (survival.readable()) {
    if (facts.seal_is_last || up >= ReadQuorumOf(record)) return std::nullopt;
    return ChunkLoss{
        LossKind::kUndecided,
        "the master's metadata may lack the last writes, and too few of the chunk's servers are up to tell"};
  }
  if (!survival.gone()) {
    if (!lacks_blocks) return std::nullopt;
    return ChunkLoss{LossKind::kBadBlocks, "a block is bad in every copy that can be reached"};
  }
  if (count(ReplicaCondition::kStale) > 0) {
    return ChunkLoss{LossKind::kStaleCopies, "every copy that can be reached lacks the last writes"};
  }
  return ChunkLoss{LossKind::kNoCopy, "no server that is up has a copy"};
}

}  // namespace cairn::master
