#include "cli/machine/restart_plan.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::cli {

std::optional<RestartStep> NextRestartStep(const std::set<RestartStep>& outdated, const std::string& leader) {
  const auto rank = [&](const RestartStep& step) { return std::pair(step.first, step.second == leader); };
  const auto next = std::ranges::min_element(outdated, {}, rank);
  return next == outdated.end() ? std::nullopt : std::optional(*next);
}

std::string RestartObstacle(proto::RestartOrder::Part part, const proto::StatusResponse& status,
                            const proto::MachineView& view, const RestartTolerance& tolerance) {
  for (const proto::MachineRecord& machine : view.masters()) {
    const std::string& name = machine.name();
    if (view.replicated() && !tolerance.machines.contains(name) && name != view.leader() &&
        std::ranges::count(view.standbys(), name) == 0)
      return fmt::format("the master on {} is no standby", name);
  }
  const auto& members = status.master_group().etcd().members();
  const auto down = std::ranges::count(members, "down", &proto::EtcdMemberStatus::role);
  if (down > 0 && tolerance.machines.empty()) return "a member of etcd is down";
  if (down > 0 && part == proto::RestartOrder::ETCD && 2 * (members.size() - down - 1) <= members.size())
    return "etcd has too few members to spare one";
  for (const proto::ServerStatus& server : status.servers()) {
    const std::string name = fmt::format("cs{}", server.server());
    if (!tolerance.servers.contains(name) && (server.state() != "up" || !server.unreachable().empty()))
      return fmt::format("chunkserver {} at {} is down", name, server.address());
  }
  if (tolerance.force) return "";
  if (status.chunks_below_policy() > 0) return "some chunks lack replicas";
  if (status.health() == "healthy" || (status.health() == "degraded" && !tolerance.machines.empty()))
    return "";
  return fmt::format("the cluster is {}{}", status.health(),
                     status.reasons().empty() ? "" : ": " + status.reasons(0));
}

}  // namespace cairn::cli
