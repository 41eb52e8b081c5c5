// What `--metrics` and `--s3` add to a machine. Each call can be repeated.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <cstdint>

#include "cli/machine/changes.h"
#include "cli/machine/plan.h"

namespace cairn::cli {

inline constexpr uint16_t kMasterMetricsPort = 9401;
inline constexpr uint16_t kChunkserverMetricsPort = 9411;
inline constexpr uint16_t kGatewayPort = 9420;
inline constexpr uint16_t kGatewayMetricsPort = 9431;

// Whether it is asked for now, or was for any daemon of this machine.
bool ServesMetrics(const proto::MachineState& state, const MachinePlan& plan);
// Adds the daemon's `metrics-address` to `values` if the machine serves metrics.
void AddMetricsSetting(const proto::MachineState& state, const MachinePlan& plan, uint16_t port,
                       ConfigValues& values);

Status SetUpGateway(MachineChanges& changes, const MachinePlan& plan);

}  // namespace cairn::cli
