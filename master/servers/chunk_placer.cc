#include "master/servers/chunk_placer.h"

#include <algorithm>

#include "common/clock.h"

namespace cairn::master {

Result<std::vector<ServerId>> ChunkPlacer::PlaceNew(const proto::Policy& policy, uint64_t seed,
                                                    int64_t now_ns) {
  constexpr size_t kFewServers = 16;
  constexpr size_t kMaxIndexes = 256;
  PlacementRequest request;
  request.replicas = policy.replicas();
  request.write_quorum = policy.write_quorum();
  CAIRN_ASSIGN_OR_RETURN(request.domain, ParseFailureDomain(policy.failure_domain()));
  request.scatter_width = policy.scatter_width();
  const ServerSet allowed = ServersOf(policy);
  const auto all = [&] { return servers_.ForPlacement(policy.storage_class(), allowed); };
  if (servers_.all().size() <= kFewServers) return Place(request, all(), seed);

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
  if (!drawn.empty() && std::ranges::all_of(servers_.ForPlacement(drawn, policy.storage_class(), allowed),
                                            &PlacementServer::first_choice))
    return drawn;
  return Place(request, all(), seed);
}

}  // namespace cairn::master
