#include "master/servers/copy_fit.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "common/move_room.h"
#include "master/placement/no_place.h"
#include "master/servers/policy_fit.h"
#include "master/servers/spare_room.h"

namespace cairn::master {
namespace {

constexpr size_t kShortServersNamed = 6;

// "cs2, cs5 (rack A, class ssd)"
std::string PlaceOfShortage(const ServerRegistry& servers, const std::set<ServerId>& ids,
                            const std::string& storage_class) {
  std::vector<std::string> names;
  std::set<std::string> racks;
  for (const ServerId id : ids) {
    if (names.size() < kShortServersNamed) names.push_back(ToString(id));
    racks.insert(servers.Find(id)->rack);
  }
  if (ids.size() > names.size()) names.push_back(fmt::format("and {} more", ids.size() - names.size()));
  std::vector<std::string> labels;
  if (racks.size() == 1 && !racks.begin()->empty()) labels.push_back("rack " + *racks.begin());
  if (!storage_class.empty()) labels.push_back("class " + storage_class);
  return fmt::format("{}{}", fmt::join(names, ", "),
                     labels.empty() ? "" : fmt::format(" ({})", fmt::join(labels, ", ")));
}

}  // namespace

PlacementRule PlacementRule::Of(const proto::Policy& policy) {
  return {FailureDomainOf(policy), policy.storage_class(), ServersOf(policy)};
}

CopyFit::CopyFit(const ServerRegistry& servers, std::set<ServerId> leaving, bool keeps_trash)
    : servers_(servers), leaving_(std::move(leaving)), keeps_trash_(keeps_trash) {
  for (const auto& [id, server] : servers.all()) {
    std::vector<int64_t*>& disks = disks_taken_[id];
    for (const proto::DiskInfo& disk : server.disks) {
      disks.push_back(&taken_[FileSystemKey(server, disk)]);
      if (leaving_.contains(id))
        *disks.back() -= static_cast<int64_t>(disk.used_bytes());  // others may share it
    }
  }
}

std::vector<ServerId> CopyFit::Compliant(const PlacementRule& rule, std::vector<ServerId> members) const {
  std::ranges::sort(members);
  std::set<std::string> domains;
  std::erase_if(members, [&](ServerId id) {
    const ServerInfo* server = servers_.Find(id);
    return server == nullptr || !rule.allowed.Has(id) || !server->in_class(rule.storage_class) ||
           !domains.insert(DomainKeyOf(*server, rule.domain)).second;
  });
  return members;
}

const std::vector<PlacementServer>& CopyFit::Candidates(const PlacementRule& rule) {
  const auto [found, fresh] = candidates_.try_emplace(rule);
  if (!fresh) return found->second;
  for (PlacementServer& server : servers_.ForPlacement(rule.storage_class, rule.allowed)) {
    if (!server.reachable) {
      server.accepting = false;
      server.closed_as = "unreachable";
    }
    if (!leaving_.contains(server.server)) found->second.push_back(std::move(server));
  }
  return found->second;
}

CopyFit::Demand CopyFit::DemandOf(const Need& need) {
  const std::vector<PlacementServer>& candidates = Candidates(need.rule);
  const PlacementRequest request{.replicas = static_cast<uint32_t>(need.keep.size()) + need.copies,
                                 .write_quorum = 0,
                                 .domain = need.rule.domain,
                                 .keep = need.keep};
  Demand demand;
  if (const auto placed = Place(request, candidates, 0); !placed.ok() || placed->size() < request.replicas)
    demand.no_place = NoPlaceReason(request, candidates) + need.advice;
  Choice kept;
  std::set<std::string> used;
  for (const PlacementServer& server : candidates) {
    if (!std::ranges::binary_search(need.keep, server.server)) continue;
    kept.push_back(&server);
    used.insert(FailureDomainKey(server, need.rule.domain));
  }
  std::set<std::string> open;
  for (const PlacementServer& server : candidates) {
    std::string domain = FailureDomainKey(server, need.rule.domain);
    if (!server.up || !server.accepting || !server.in_class || server.disks_failed || used.contains(domain))
      continue;
    demand.choices[Shared(server, kept)].push_back(&server);
    open.insert(std::move(domain));
  }
  if (open.size() < need.copies) demand.choices.clear();
  return demand;
}

bool CopyFit::Add(const Need& need, ChunkCount count) {
  if (need.copies == 0 || count.chunks == 0) return true;
  const auto [found, fresh] = demands_.try_emplace(need);
  if (fresh) found->second = DemandOf(need);
  found->second.count.chunks += count.chunks;
  found->second.count.bytes += RoomOfCopies(count.bytes, count.chunks);
  return found->second.no_place.empty();
}

double CopyFit::Room(ServerId id, const std::string& storage_class) const {
  return static_cast<double>(
      RoomOfServer(*servers_.Find(id), storage_class, keeps_trash_, disks_taken_.at(id)));
}

void CopyFit::Take(ServerId id, const std::string& storage_class, double bytes) {
  const ServerInfo& server = *servers_.Find(id);
  const std::vector<int64_t*>& taken = disks_taken_.at(id);
  const auto all = static_cast<double>(RoomOfServer(server, storage_class, /*keeps_trash=*/false, taken));
  for (size_t disk = 0; disk < taken.size() && all > 0; ++disk)
    *taken[disk] += std::llround(bytes / all *
                                 static_cast<double>(RoomOfDisk(server, disk, storage_class, *taken[disk])));
}

uint64_t CopyFit::Pour(const Need& need, const Demand& demand) {
  const auto bytes = static_cast<double>(demand.count.bytes);
  const double chunk_bytes = bytes / static_cast<double>(demand.count.chunks);
  std::map<std::string, double> in_domain;
  const auto room = [&](const PlacementServer* server) {
    const double whole =
        std::floor(Room(server->server, need.rule.storage_class) / chunk_bytes) * chunk_bytes;
    return in_domain[FailureDomainKey(*server, need.rule.domain)] + 0.5 > bytes ? 0 : whole;
  };
  double left = bytes * need.copies;
  for (const auto& [closeness, choice] : demand.choices) {
    // Each round that leaves something over has filled a domain or a file system.
    for (size_t round = 0; round < choice.size() && left >= 1; ++round) {
      double all = 0;
      for (const PlacementServer* server : choice) all += room(server);
      const double share = std::min(1.0, left / std::max(all, 1.0));
      for (const PlacementServer* server : choice) {
        double& has = in_domain[FailureDomainKey(*server, need.rule.domain)];
        const bool last = round + 1 == choice.size();
        const double taken = std::min({room(server) * (last ? 1 : share), bytes - has, left});
        Take(server->server, need.rule.storage_class, taken);
        has += taken;
        left -= taken;
      }
    }
  }
  return left < need.copies ? 0 : static_cast<uint64_t>(left);
}

CopyFit::Verdict CopyFit::Judge() {
  std::multimap<std::tuple<bool, bool, double>, const Need*, std::greater<>> order;
  for (const auto& [need, demand] : demands_) {
    double room = 0;
    for (const auto& [closeness, choice] : demand.choices) {
      for (const PlacementServer* server : choice) room += Room(server->server, need.rule.storage_class);
    }
    order.emplace(std::tuple(!need.rule.storage_class.empty(), need.under_way, room), &need);
  }
  Verdict verdict;
  std::map<std::string, uint64_t> reasons;
  std::map<std::string, std::pair<uint64_t, std::set<ServerId>>> shortages;  // by class
  for (const auto& [rank, need] : order) {
    const Demand& demand = demands_.at(*need);
    const ChunkCount count = demand.count;
    const uint64_t missing = demand.choices.empty() ? 0 : Pour(*need, demand);
    if (need->under_way) continue;
    if (!demand.no_place.empty()) reasons[demand.no_place] += count.chunks;
    const uint64_t without_room = missing == 0 ? 0 : (missing - 1) / (count.bytes / count.chunks + 1) + 1;
    verdict.homeless_chunks += demand.no_place.empty() ? std::min(without_room, count.chunks) : count.chunks;
    if (missing == 0) continue;
    auto& [bytes, ids] = shortages[need->rule.storage_class];
    bytes += missing;
    for (const auto& [closeness, choice] : demand.choices) {
      for (const PlacementServer* server : choice) ids.insert(server->server);
    }
  }
  for (const auto& [storage_class, shortage] : shortages) {
    verdict.missing_bytes += shortage.first;
    verdict.missing_room += fmt::format("{}{} MiB do not fit on {}", verdict.missing_room.empty() ? "" : "; ",
                                        ((shortage.first - 1) >> 20) + 1,
                                        PlaceOfShortage(servers_, shortage.second, storage_class));
  }
  if (!shortages.empty()) verdict.missing_room += "; add disks or servers there, or delete files";
  const auto usual = std::ranges::max_element(reasons, {}, [](const auto& reason) { return reason.second; });
  verdict.homeless_reason = usual == reasons.end() ? verdict.missing_room : usual->first;
  return verdict;
}

}  // namespace cairn::master
