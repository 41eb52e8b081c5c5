#include "master/servers/spread.h"

#include <bit>
#include <utility>

#include "master/servers/policy_fit.h"

namespace cairn::master {

std::string_view LevelName(Levels levels) { return kSpreadLevels.at(std::bit_width(levels) - 1).second; }

Spread::Pool Spread::Pool::Of(const proto::Policy& policy) {
  return {policy.storage_class(), ServersOf(policy), FailureDomainOf(policy)};
}

Levels Spread::Exposed(const std::vector<ServerId>& holders, const Survival& form) const {
  Levels exposed = 0;
  std::vector<const PlacementServer*> earlier;
  for (const PlacementServer& holder : servers_.ForPlacement(holders, "", {})) {
    exposed |= Crowded(holder, earlier, form.losses());
    earlier.push_back(&holder);
  }
  return exposed;
}

Levels Spread::Attainable(const Pool& pool, const Survival& form) const {
  constexpr size_t kMostRemembered = 1000;
  const uint64_t version = servers_.version() + servers_.records_version();
  if (std::exchange(version_, version) != version || attainable_.size() > kMostRemembered)
    attainable_.clear();
  const auto [known, fresh] = attainable_.try_emplace({pool, form.needed, form.intact});
  if (!fresh || form.losses() == 0) return known->second;
  std::vector<PlacementServer> ideal;
  for (const auto& [id, server] : servers_.all()) {
    if (server.mode == proto::SERVER_IN_SERVICE && pool.allowed.Has(id) &&
        server.in_class(pool.storage_class))
      ideal.push_back(
          {.server = id, .up = true, .host_id = server.host_id, .rack = server.rack, .zone = server.zone});
  }
  const auto best = Place({.replicas = form.intact,
                           .write_quorum = form.intact,
                           .domain = pool.domain,
                           .most_per_domain = form.losses()},
                          ideal, 0);
  if (best.ok()) known->second = ((1U << kSpreadLevels.size()) - 1) & ~Exposed(*best, form);
  return known->second;
}

}  // namespace cairn::master
