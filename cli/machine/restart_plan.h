// The decisions of `cairn machine restart`: what comes next, and whether the cluster can bear it.
//
// Thread-safety: pure functions.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <utility>

#include "proto/cairn/admin.pb.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::cli {

using RestartStep = std::pair<proto::RestartOrder::Part, std::string>;  // and the machine's name

// Standbys, the leader, etcd, chunkservers, gateways, clients. Ask anew for each step, as the leader changes.
std::optional<RestartStep> NextRestartStep(const std::set<RestartStep>& outdated, const std::string& leader);

struct RestartTolerance {
  std::set<std::string> machines;  // that may be down,
  std::set<std::string> servers;   // and their chunkservers
  bool force = false;              // the health does not matter while the other daemons run
};

// What must end before `part` may restart; empty if nothing.
std::string RestartObstacle(proto::RestartOrder::Part part, const proto::StatusResponse& status,
                            const proto::MachineView& view, const RestartTolerance& tolerance);

}  // namespace cairn::cli
