#include "master/rebalance/move_finder.h"

#include <utility>

#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"

namespace cairn::master {
namespace {

BalanceChunk ChunkOf(ChunkId chunk, uint64_t bytes, const proto::ChunkRecord& record,
                     const proto::Policy& policy, const ServerRegistry& servers) {
  BalanceChunk out{.chunk = chunk, .bytes = bytes, .members = {}, .may_take = {}};
  for (uint32_t member : record.members()) out.members.emplace_back(member);
  auto domain = ParseFailureDomain(policy.failure_domain());
  if (domain.ok()) out.domain = *domain;
  out.parities = record.stripe().parity_fragments();
  out.scatter_width = IsCoded(record) ? 0 : policy.scatter_width();
  if (!policy.storage_class().empty() || !policy.servers().empty()) {
    out.may_take.emplace();
    out.in_class.emplace();
    for (const PlacementServer& place : servers.ForPlacement(policy.storage_class(), ServersOf(policy))) {
      if (place.in_class) out.in_class->insert(place.server);
      if (place.in_class && !place.full && !place.spills && place.free_bytes >= out.bytes)
        out.may_take->insert(place.server);
    }
  }
  return out;
}

}  // namespace

ChunkId MoveFinder::Peek(ServerId source) {
  return WholeChunkOf(lists_.try_emplace(source, source).first->second.Peek(reader_));
}

std::optional<MoveFinder::Candidate> MoveFinder::Examine(ChunkId chunk, const BalanceScope& scope) const {
  auto record = ChunkRecordOf(reader_, chunk);
  if (!record || record->state() == proto::CHUNK_DELETING) return std::nullopt;
  const auto policy = PolicyOfChunk(reader_, *record);
  if (!policy.ok()) return std::nullopt;
  MoveGroup group = GroupLedBy(reader_, chunk, *record, *policy);
  if (group.chunks.empty()) return std::nullopt;
  Candidate found{.group = std::move(group)};
  if (!scope.Covers(reader_, *record, *policy)) {
    found.obstacle = MoveObstacle::kOutOfScope;
    found.on_compared_disks = policy->storage_class().empty();
  } else if (scope.LeavesOut(*policy)) {
    found.obstacle = MoveObstacle::kOwnClass;
  } else if (record->state() != proto::CHUNK_SEALED || !found.group.sealed) {
    found.obstacle = MoveObstacle::kNotSealed;
  } else if (found.group.bytes == 0) {
    return std::nullopt;
  } else {
    found.chunk = ChunkOf(chunk, found.group.bytes, *record, *policy, servers_);
  }
  found.record = *std::move(record);
  return found;
}

}  // namespace cairn::master
