#include "master/service/successor.h"

#include <fmt/format.h>

#include "master/service/peer_channel.h"

namespace cairn::master {
namespace {

Status CheckFit(const MasterContext& context, const proto::MasterStatus& standby,
                const proto::HandoverRequest& request) {
  const std::string refusal = standby.name() + " cannot take over: ";
  if (!standby.unfit().empty()) return {StatusCode::kFailedPrecondition, refusal + standby.unfit()};
  if (!standby.handover_risk().empty() && !request.force())
    return {StatusCode::kFailedPrecondition,
            refusal + standby.handover_risk() + " (--force hands over regardless)"};
  // The chunkservers' reports are some seconds old, and the kernel accepts connections for a frozen process.
  const auto reached = ConnectToMaster(standby.address(), context.authority, [] { return false; });
  if (reached.ok()) return Status::Ok();
  return {
      StatusCode::kFailedPrecondition,
      fmt::format(
          "{}the leader cannot reach it at {} ({}); check its process, firewall, --listen and --advertise",
          refusal, standby.address(), reached.status().message())};
}

}  // namespace

Result<std::string> FitSuccessor(const MasterContext& context, Replicator& replicator,
                                 const proto::MasterGroupStatus& group,
                                 const proto::HandoverRequest& request) {
  const std::string& wanted = request.name();
  CAIRN_ASSIGN_OR_RETURN(std::string best, replicator.ChooseSuccessor(wanted));
  Status fit;
  for (const proto::MasterStatus& master : group.masters()) {
    if (master.name() == best) fit = CheckFit(context, master, request);
  }
  if (fit.ok()) return best;
  for (const proto::MasterStatus& other : group.masters()) {
    if (wanted.empty() && other.name() != best && replicator.ChooseSuccessor(other.name()).ok() &&
        CheckFit(context, other, request).ok())
      return other.name();
  }
  return fit;
}

}  // namespace cairn::master
