#include "master/placement/no_place.h"

#include <algorithm>
#include <set>

namespace cairn::master {
namespace {

constexpr size_t kMaxServersNamed = 3;

std::string WhyUnfit(const PlacementServer& server) {
  if (!server.up) return "is down";
  if (server.disks_failed) return "has no working disk";
  if (!server.accepting) return "is " + std::string(server.closed_as);
  if (server.refuses_until_ns != 0) return "refuses copies (" + server.refusal + ")";
  return server.full ? "is full" : "";
}

}  // namespace

std::string NoPlaceReason(const PlacementRequest& request, const std::vector<PlacementServer>& servers) {
  std::set<std::string> used_domains;
  std::vector<const PlacementServer*> left;
  for (const PlacementServer& server : servers) {
    if (std::ranges::count(request.keep, server.server) > 0) {
      used_domains.insert(FailureDomainKey(server, request.domain));
    } else if (std::ranges::count(request.exclude, server.server) == 0) {
      left.push_back(&server);
    }
  }
  if (left.empty()) return "no other server is without a copy; add a server, or lower the number of replicas";
  std::erase_if(left, [](const PlacementServer* server) { return server->outside_volume; });
  if (left.empty())
    return "no other server of the volume is without a copy; add one with `cairn volume set --servers`";
  std::erase_if(left, [&](const PlacementServer* server) {
    return used_domains.contains(FailureDomainKey(*server, request.domain));
  });
  if (left.empty()) return "no other server is in a failure domain without a copy; add one that is";
  // The disks of a server that is down may be unknown.
  std::erase_if(left, [](const PlacementServer* server) {
    return server->up && !server->disks_failed && !server->in_class;
  });
  if (left.empty()) return "no other server that fits has a disk of the storage class; tag a disk with it";
  std::erase_if(left, [](const PlacementServer* server) { return WhyUnfit(*server).empty(); });
  if (left.empty()) return "too few other servers are left; add servers";
  std::string text = "no other server can take a copy";
  for (size_t i = 0; i < std::min(left.size(), kMaxServersNamed); ++i)
    text += (i == 0 ? ": " : ", ") + ToString(left[i]->server) + " " + WhyUnfit(*left[i]);
  if (left.size() > kMaxServersNamed)
    text += ", and " + std::to_string(left.size() - kMaxServersNamed) + " more";
  return text;
}

}  // namespace cairn::master
