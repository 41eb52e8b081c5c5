#include "master/rebalance/move_finder.h"

#include <utility>

#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"

namespace cairn::master {
namespace {

constexpr size_t kRebalancePage = 64;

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
  List& list = lists_[source];
  if (list.page.empty()) {
    for (const ChunkId stored : ChunksOfServer(reader_, source, list.read_through, kRebalancePage)) {
      list.page.push_back(WholeChunkOf(stored));
      list.read_through = stored;
    }
  }
  return list.page.empty() ? ChunkId{} : list.page.front();
}

std::optional<MoveFinder::Candidate> MoveFinder::Examine(ChunkId chunk, ServerId source,
                                                         const BalanceScope& scope,
                                                         BalanceModel* model) const {
  auto record = ChunkRecordOf(reader_, chunk);
  if (!record) return std::nullopt;
  const auto policy = PolicyOfChunk(reader_, *record);
  if (!policy.ok()) return std::nullopt;
  MoveGroup group = GroupLedBy(reader_, chunk, *record, *policy);
  if (group.chunks.empty()) return std::nullopt;
  if (!scope.Covers(reader_, *record, *policy)) {
    model->Stays(source, MoveObstacle::kOutOfScope);
  } else if (record->state() != proto::CHUNK_SEALED || !group.sealed) {
    model->Stays(source, MoveObstacle::kNotSealed);
  } else if (record->length() > 0) {
    BalanceChunk balanced = ChunkOf(chunk, group.bytes, *record, *policy, servers_);
    return Candidate{std::move(group), std::move(balanced), *std::move(record)};
  }
  return std::nullopt;
}

}  // namespace cairn::master
