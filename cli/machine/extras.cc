#include "cli/machine/extras.h"

#include <fmt/format.h>

#include <algorithm>

#include "cli/machine/config_edits.h"
#include "cli/machine/layout.h"
#include "cli/machine/network.h"
#include "cli/machine/services.h"

namespace cairn::cli {

bool ServesMetrics(const proto::MachineState& state, const MachinePlan& plan) {
  const auto is_metrics = [](const auto& entry) { return entry.first.ends_with(" metrics-address"); };
  return plan.metrics || std::any_of(state.written().begin(), state.written().end(), is_metrics);
}

void AddMetricsSetting(const proto::MachineState& state, const MachinePlan& plan, uint16_t port,
                       ConfigValues& values) {
  if (ServesMetrics(state, plan))
    values.emplace_back("metrics-address", ConfigString(ListenAddressFor(plan.host, port)));
}

Status SetUpGateway(MachineChanges& changes, const MachinePlan& plan) {
  const auto& masters = changes.state().master_addresses();
  ConfigValues values{{"master", ConfigList({masters.begin(), masters.end()})}};
  CAIRN_ASSIGN_OR_RETURN(const auto listen, changes.Configured(kGatewayConf, "listen"));
  if (!listen) values.emplace_back("listen", ConfigString(ListenAddressFor(plan.host, kGatewayPort)));
  AddMetricsSetting(changes.state(), plan, kGatewayMetricsPort, values);
  CAIRN_RETURN_IF_ERROR(changes.Configure(kGatewayConf, values, kRestartGatewayMark).status());
  CAIRN_ASSIGN_OR_RETURN(const auto certificate, changes.Configured(kGatewayConf, "tls-cert"));
  if (plan.gateway && !listen && !certificate)
    changes.Warn(fmt::format(
        "the S3 gateway serves plain HTTP on port {}; for HTTPS, set tls-cert and tls-key in {}{}",
        kGatewayPort, kConfigDirectory, kGatewayConf));
  CAIRN_RETURN_IF_ERROR(TellUnitIfPending(changes, "restart", kGatewayService, kRestartGatewayMark));
  return changes.Enable(kGatewayService);
}

}  // namespace cairn::cli
