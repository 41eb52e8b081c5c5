#include "master/placement/placement.h"

#include <algorithm>
#include <map>
#include <unordered_map>
#include <utility>

#include "master/placement/copysets.h"

namespace cairn::master {
namespace {

constexpr int kSpillCost = 1 << 16;  // above anything that Shared returns
constexpr int kCrowdedCost = 1 << 17;
constexpr int kUnreachableCost = 1 << 20;

const PlacementServer* PickWeighted(const std::vector<const PlacementServer*>& candidates, uint64_t* random) {
  WeightedChoice<const PlacementServer*> choice;
  for (const PlacementServer* server : candidates) choice.Add(server, server->weight());
  return choice.Draw(random);
}

// "; cs1 is full, cs2 has no working disk"
std::string FullServersText(const std::vector<const PlacementServer*>& full) {
  constexpr size_t kMostNamed = 6;
  std::string text;
  for (size_t i = 0; i < std::min(full.size(), kMostNamed); ++i)
    text += (i == 0 ? "; " : ", ") + ToString(full[i]->server) +
            (full[i]->disks_failed ? " has no working disk" : " is full");
  return full.size() > kMostNamed ? text + ", and " + std::to_string(full.size() - kMostNamed) + " more"
                                  : text;
}

// The sets of these servers. The last ones are remembered: they are a function of what changes rarely.
const std::vector<std::vector<ServerId>>& CopysetsFor(const PlacementRequest& request, const std::vector<PlacementServer>& servers) {
  struct Remembered {
    std::vector<std::pair<ServerId, std::string>> key;  // where it is, empty: not of the class
    FailureDomain domain = FailureDomain::kServer;
    uint32_t replicas = 0;
    uint32_t scatter_width = 0;
    std::vector<std::vector<ServerId>> sets;
  };
  thread_local Remembered last;
  std::vector<std::pair<ServerId, std::string>> key;
  key.reserve(servers.size());
  for (const PlacementServer& server : servers)
    key.emplace_back(server.server, server.in_class ? server.host_id + '/' + server.zone + '/' + server.rack : std::string());
  if (last.key == key && last.domain == request.domain && last.replicas == request.replicas &&
      last.scatter_width == request.scatter_width) {
    return last.sets;
  }
  std::vector<PlacementServer> of_class;
  std::vector<ServerId> others;
  for (const PlacementServer& server : servers) {
    if (server.in_class) {
      of_class.push_back(server);
    } else {
      others.push_back(server.server);
    }
  }
  last = {std::move(key), request.domain, request.replicas, request.scatter_width,
          AllCopysets(of_class, request.replicas, request.domain, request.scatter_width, others)};
  return last.sets;
}

}  // namespace

std::string FailureDomainKey(const PlacementServer& server, FailureDomain domain) {
  switch (domain) {
    case FailureDomain::kServer:
      break;
    case FailureDomain::kHost:
      if (!server.host_id.empty()) return "host/" + server.host_id;
      break;
    case FailureDomain::kRack:
      if (!server.rack.empty()) return "rack/" + server.zone + "/" + server.rack;
      break;
    case FailureDomain::kZone:
      if (!server.zone.empty()) return "zone/" + server.zone;
      break;
  }
  return "server/" + std::to_string(server.server.value());
}

int Shared(const PlacementServer& candidate, const std::vector<const PlacementServer*>& others) {
  int cost = 0;
  for (const PlacementServer* other : others) {
    if (!candidate.zone.empty() && candidate.zone == other->zone) cost += 1;
    if (!candidate.rack.empty() && candidate.zone == other->zone && candidate.rack == other->rack) cost += 16;
    if (!candidate.host_id.empty() && candidate.host_id == other->host_id) cost += 256;
  }
  return cost;
}

Levels Crowded(const PlacementServer& candidate, const std::vector<const PlacementServer*>& others, uint32_t most) {
  if (most == 0) return 0;
  uint32_t in_zone = 0, in_rack = 0, on_host = 0;
  for (const PlacementServer* other : others) {
    in_zone += !candidate.zone.empty() && candidate.zone == other->zone;
    in_rack += !candidate.rack.empty() && candidate.zone == other->zone && candidate.rack == other->rack;
    on_host += !candidate.host_id.empty() && candidate.host_id == other->host_id;
  }
  return (in_zone >= most ? 1 : 0) | (in_rack >= most ? 2 : 0) | (on_host >= most ? 4 : 0);
}

Result<FailureDomain> ParseFailureDomain(const std::string& text) {
  if (text.empty() || text == "server") return FailureDomain::kServer;
  if (text == "host") return FailureDomain::kHost;
  if (text == "rack") return FailureDomain::kRack;
  if (text == "zone") return FailureDomain::kZone;
  return Status(StatusCode::kInvalidArgument,
                "failure domain \"" + text + "\" is none of host, server, rack and zone");
}

WeightedChoice<std::vector<ServerId>> WeighCopysets(const PlacementRequest& request, const std::vector<PlacementServer>& servers,
                                                    const std::vector<const PlacementServer*>& open) {
  const auto& sets = CopysetsFor(request, servers);
  struct Member {
    uint64_t free_mib = 0;
    uint64_t sets = 0;
  };
  std::unordered_map<ServerId, Member> members;
  for (const PlacementServer* server : open) {
    if (server->reachable && !server->spills) members[server->server].free_mib = server->weight();
  }
  for (const auto& set : sets) {
    for (ServerId member : set) ++members[member].sets;
  }
  WeightedChoice<std::vector<ServerId>> choice;
  for (const auto& set : sets) {
    uint64_t weight = 0;
    for (ServerId member : set) {
      const Member& one = members[member];
      if (one.free_mib == 0) {
        weight = 0;
        break;
      }
      weight += one.free_mib / one.sets + 1;
    }
    if (weight != 0) choice.Add(set, weight);
  }
  return choice;
}

bool ClassIsFull(const std::vector<PlacementServer>& servers) {
  return std::ranges::any_of(servers, [](const PlacementServer& server) {
    return server.up && server.in_class && server.full && !server.disks_failed &&
           (server.accepting || server.last_resort);
  });
}

Result<std::vector<ServerId>> Place(const PlacementRequest& request,
                                    const std::vector<PlacementServer>& servers, uint64_t seed) {
  std::vector<ServerId> result = request.keep;
  std::vector<const PlacementServer*> chosen;
  std::vector<std::string> used_domains;
  for (const PlacementServer& server : servers) {
    if (!std::ranges::contains(request.keep, server.server)) continue;
    chosen.push_back(&server);
    used_domains.push_back(FailureDomainKey(server, request.domain));
  }

  uint32_t up = 0;
  uint32_t outside = 0;
  uint32_t full = 0;  // or without a disk of the class
  std::vector<const PlacementServer*> really_full;
  std::map<std::string_view, uint32_t> closed;
  uint32_t in_class = 0;
  std::vector<const PlacementServer*> open;
  for (const PlacementServer& server : servers) {
    if (server.up) ++up;
    if (server.up && server.outside_volume) ++outside;
    if (server.in_class) ++in_class;
    if (server.up && server.full) ++full;
    if (server.up && server.full && server.in_class) really_full.push_back(&server);
    if (server.up && !server.accepting) ++closed[server.closed_as];
    if (!server.up || server.full || !server.accepting || server.refuses_until_ns != 0 || std::ranges::contains(request.exclude, server.server) ||
        std::ranges::contains(request.keep, server.server)) {
      continue;
    }
    open.push_back(&server);
  }
  // The caller's order of servers must not matter.
  std::sort(open.begin(), open.end(),
            [](const PlacementServer* a, const PlacementServer* b) { return a->server < b->server; });

  uint64_t random = seed;
  // Sets are made of all servers of the class: one that is down, drained or in maintenance must not mix the others anew.
  static const std::vector<std::vector<ServerId>> kNone;
  const auto& sets = request.scatter_width > 0 ? CopysetsFor(request, servers) : kNone;
  if (request.scatter_width > 0 && request.keep.empty()) {
    if (const auto choice = WeighCopysets(request, servers, open); !choice.empty()) return choice.Draw(&random);
  }
  while (result.size() < request.replicas) {
    std::vector<const PlacementServer*> best;
    int best_cost = 0;
    for (const PlacementServer* candidate : open) {
      const std::string key = FailureDomainKey(*candidate, request.domain);
      if (std::find(used_domains.begin(), used_domains.end(), key) != used_domains.end()) continue;
      const int cost = Shared(*candidate, chosen) + (candidate->spills ? kSpillCost : 0) +
                       static_cast<int>(Crowded(*candidate, chosen, request.most_per_domain)) * kCrowdedCost +
                       (candidate->reachable ? 0 : kUnreachableCost);
      if (best.empty() || cost < best_cost) {
        best = {candidate};
        best_cost = cost;
      } else if (cost == best_cost) {
        best.push_back(candidate);
      }
    }
    if (best.empty()) break;
    const PlacementServer* pick = PickWeighted(best, &random);
    if (request.scatter_width > 0 && !result.empty()) {
      std::vector<ServerId> candidates;
      for (const PlacementServer* server : best) candidates.push_back(server->server);
      const auto successor = CopysetSuccessor(result, candidates, sets);
      pick = *std::find_if(best.begin(), best.end(),
                           [&](const PlacementServer* server) { return server->server == *successor; });
    }
    result.push_back(pick->server);
    chosen.push_back(pick);
    used_domains.push_back(FailureDomainKey(*pick, request.domain));
    std::erase(open, pick);
  }

  if (result.size() >= request.write_quorum) return result;
  std::string numbers =
      std::to_string(result.size()) + " of the " + std::to_string(request.write_quorum) +
                        " servers required (" + std::to_string(servers.size()) + " known, " +
                        std::to_string(up) + " up, " + std::to_string(really_full.size()) + " of those full";
  if (full > really_full.size())
    numbers += ", " + std::to_string(full - really_full.size()) + " of another storage class";
  for (const auto& [why, count] : closed) numbers += ", " + std::to_string(count) + " " + std::string(why);
  numbers += ")";
  if (full > 0 && up - outside >= request.write_quorum) {
    if (in_class < request.write_quorum) {
      return Status(StatusCode::kNoSpace, "no place for a new chunk: " + std::to_string(in_class) + " of the " +
                                              std::to_string(request.write_quorum) +
                                              " servers required have a disk of the policy's storage class; tag disks or change the policy");
    }
    return Status(
        StatusCode::kNoSpace,
        "no place for a new chunk: " + numbers + FullServersText(really_full) +
            (open.empty() ? "; add space or servers"
                          : "; the others share a failure domain, so add space or servers in another"));
  }
  if (!open.empty()) {
    return Status(StatusCode::kNoQuorum, "no place for a new chunk: " + numbers +
                                             "; start more chunkservers in other failure domains, or change the policy");
  }
  return Status(StatusCode::kNoQuorum, "no place for a new chunk: " + numbers + "; start more chunkservers");
}

}  // namespace cairn::master
