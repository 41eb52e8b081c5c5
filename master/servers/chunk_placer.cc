#include "master/servers/chunk_placer.h"

#include <algorithm>
#include <utility>

#include "common/clock.h"
#include "master/servers/spare_room.h"

namespace cairn::master {

namespace {

// Whether the server has no room left for moves.
bool IsFilled(const PlacementServer& server, const ServerRegistry& servers, const MetaReader& meta) {
  return server.up && server.accepting && server.in_class &&
         (server.full || RoomOfServer(*servers.Find(server.server), "", TrashUseOf(meta).inodes != 0) == 0);
}

Result<std::vector<ServerId>> PlaceWithinClass(PlacementRequest request,
                                               std::vector<PlacementServer> candidates,
                                               const ServerRegistry& servers, const MetaReader& meta,
                                               uint64_t seed) {
  if (std::ranges::none_of(candidates, &PlacementServer::last_resort))
    return Place(request, candidates, seed);
  PlacementRequest roomy = request;
  roomy.write_quorum = 0;
  for (const PlacementServer& server : candidates) {
    if (IsFilled(server, servers, meta)) roomy.exclude.push_back(server.server);
  }
  CAIRN_ASSIGN_OR_RETURN(roomy.keep, Place(roomy, candidates, seed));
  if (roomy.exclude == request.exclude && roomy.keep.size() >= request.write_quorum) return roomy.keep;
  for (PlacementServer& server : candidates) server.accepting |= server.last_resort;
  CAIRN_ASSIGN_OR_RETURN(request.keep, Place(roomy, candidates, seed));
  return Place(request, candidates, seed);
}

}  // namespace

Result<std::vector<ServerId>> PlaceForWriter(PlacementRequest request,
                                             std::vector<PlacementServer> candidates,
                                             const ServerRegistry& servers, const MetaReader& meta,
                                             uint64_t seed) {
  // Too few servers of the class are a mistake in the policy, which no spilling should hide.
  const auto in_class = std::ranges::count(candidates, true, &PlacementServer::in_class);
  if (!ClassIsFull(candidates) || std::cmp_less(in_class, request.write_quorum))
    return PlaceWithinClass(std::move(request), std::move(candidates), servers, meta, seed);
  PlacementRequest partial = request;
  partial.write_quorum = 0;
  CAIRN_ASSIGN_OR_RETURN(request.keep, PlaceWithinClass(partial, candidates, servers, meta, seed));
  for (PlacementServer& server : candidates) {
    if (!server.in_class && !server.outside_volume && server.up)
      server = servers.ForPlacement({server.server}, "", {}).front();
  }
  return PlaceWithinClass(std::move(request), std::move(candidates), servers, meta, seed);
}

Result<std::vector<ServerId>> ChunkPlacer::PlaceNew(const MetaReader& meta, const proto::Policy& policy,
                                                    uint64_t seed, int64_t now_ns) {
  constexpr size_t kFewServers = 16;
  constexpr size_t kMaxIndexes = 256;
  PlacementRequest request;
  request.replicas = policy.replicas();
  request.write_quorum = policy.write_quorum();
  CAIRN_ASSIGN_OR_RETURN(request.domain, ParseFailureDomain(policy.failure_domain()));
  request.scatter_width = policy.scatter_width();
  const ServerSet allowed = ServersOf(policy);
  const auto all = [&] { return servers_.ForPlacement(policy.storage_class(), allowed); };
  if (servers_.all().size() <= kFewServers) return PlaceForWriter(request, all(), servers_, meta, seed);

  const uint64_t version = servers_.version() + servers_.records_version();
  if (version != version_ || now_ns - built_ns_ > kNanosPerSecond || indexes_.size() > kMaxIndexes) {
    indexes_.clear();
    version_ = version;
    built_ns_ = now_ns;
  }
  const std::string key = policy.SerializeAsString();
  auto index = indexes_.find(key);
  if (index == indexes_.end()) index = indexes_.try_emplace(key, request, all()).first;
  std::vector<ServerId> drawn = index->second.Draw(seed);
  const auto suits = [&](const PlacementServer& server) {
    return server.first_choice() && !IsFilled(server, servers_, meta);
  };
  if (!drawn.empty() &&
      std::ranges::all_of(servers_.ForPlacement(drawn, policy.storage_class(), allowed), suits))
    return drawn;
  return PlaceForWriter(request, all(), servers_, meta, seed);
}

}  // namespace cairn::master
