#include "master/servers/policy_fit.h"

#include <algorithm>
#include <map>
#include <set>

namespace cairn::master {
namespace {

// Why the server takes no new chunk of the class; empty: it does.
std::string ObstacleOf(const ServerInfo& server, const std::string& storage_class) {
  if (server.in_maintenance()) return "in maintenance";
  if (!server.up) return "down";
  if (!server.unreachable.empty()) return "unreachable";
  if (server.hung(storage_class)) return "with a hung disk";
  return server.full(storage_class) && !server.spills(storage_class) ? "full" : "";
}

std::string DescribeShortfall(const proto::Policy& policy, const PolicyFit& fit,
                              const std::map<std::string, int>& obstacles) {
  const std::string units =
      policy.failure_domain() + "s" +
      (policy.storage_class().empty() ? "" : " with storage class '" + policy.storage_class() + "'");
  std::string text =
      fit.writable ? "the policy asks for copies on " + std::to_string(policy.replicas())
                   : "new data cannot be written: a write needs " + std::to_string(policy.write_quorum());
  text += " " + units + ", and " + std::to_string(fit.writable_domains) + " can take data";
  std::string details;
  for (const auto& [obstacle, count] : obstacles) {
    details += details.empty() ? " (servers: " : ", ";
    details += std::to_string(count) + " " + obstacle;
  }
  if (!details.empty()) text += details + ")";
  if (!fit.satisfiable) text += "; add servers or change the policy (cairn policy set)";
  return text;
}

}  // namespace

FailureDomain FailureDomainOf(const proto::Policy& policy) {
  const auto domain = ParseFailureDomain(policy.failure_domain());
  return domain.ok() ? *domain : FailureDomain::kServer;
}

std::string DomainKeyOf(const ServerInfo& server, FailureDomain domain) {
  return FailureDomainKey(
      {.server = server.id, .host_id = server.host_id, .rack = server.rack, .zone = server.zone}, domain);
}

bool HoldsClass(const proto::DiskInfo& disk, const std::string& storage_class) {
  return !disk.failed() && !disk.draining() && HasTag(disk.storage_class(), storage_class);
}

PolicyFit FitOf(const proto::Policy& policy, const ServerRegistry& servers, ServerId absent) {
  const auto holds = [&](const proto::DiskInfo& disk) { return HoldsClass(disk, policy.storage_class()); };
  std::set<std::string> domains;
  std::set<std::string> writable;
  std::set<std::string> last_resorts;
  std::map<std::string, int> obstacles;
  int unlabelled = 0;
  const ServerSet allowed = ServersOf(policy);
  for (const auto& [id, server] : servers.all()) {
    if (server.mode == proto::SERVER_REMOVED || !server.in_class(policy.storage_class())) continue;
    if (!allowed.Has(id)) {
      ++obstacles["outside the volume"];
      continue;
    }
    if (server.mode == proto::SERVER_DRAINING) {
      ++obstacles["draining"];
      if (server.drain_has_chunks && ObstacleOf(server, policy.storage_class()).empty())
        last_resorts.insert(DomainKeyOf(server, FailureDomainOf(policy)));
      continue;
    }
    if (!server.disks.empty() && std::ranges::none_of(server.disks, holds)) {
      ++obstacles["without a working disk"];
      continue;
    }
    const std::string domain = DomainKeyOf(server, FailureDomainOf(policy));
    domains.insert(domain);
    if (FailureDomainOf(policy) == FailureDomain::kRack && server.rack.empty()) ++unlabelled;
    if (FailureDomainOf(policy) == FailureDomain::kZone && server.zone.empty()) ++unlabelled;
    if (id == absent) continue;
    if (const std::string obstacle = ObstacleOf(server, policy.storage_class()); obstacle.empty()) {
      writable.insert(domain);
    } else {
      ++obstacles[obstacle];
    }
  }
  // A preview does not count on a draining server, which will leave.
  last_resorts.insert(writable.begin(), writable.end());
  PolicyFit fit{.domains = static_cast<uint32_t>(domains.size()),
                .writable_domains = static_cast<uint32_t>(writable.size()),
                .satisfiable = domains.size() >= policy.replicas(),
                .writable = (absent ? writable : last_resorts).size() >= policy.write_quorum()};
  if (fit.writable_domains < policy.replicas()) fit.problem = DescribeShortfall(policy, fit, obstacles);
  if (!fit.writable && !policy.storage_class().empty() && obstacles.contains("full") &&
      fit.domains >= policy.write_quorum()) {
    proto::Policy anywhere = policy;
    anywhere.clear_storage_class();
    fit.writable = FitOf(anywhere, servers, absent).writable;
    if (fit.writable)
      fit.problem =
          "the storage class '" + policy.storage_class() + "' is full, so new data spills onto other servers";
  }
  if (fit.problem.empty() && unlabelled > 0) {
    const std::string& unit = policy.failure_domain();
    fit.problem = "copies may share a " + unit + ": " + std::to_string(unlabelled) + " servers name no " +
                  unit + " and count as one each; use cairn server set --" + unit;
  }
  return fit;
}

}  // namespace cairn::master
