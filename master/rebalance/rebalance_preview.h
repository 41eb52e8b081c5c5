// What a rebalancing would move, and for how long.
//
// Thread-safety: as the reader. It reads many chunks, so it is not for the core thread.
#pragma once

#include "master/rebalance/rebalance_scope.h"
#include "master/repair/copy_speed.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

// `bytes_per_second` 0: no limit. After every `exact_moves` moves it examines only half as many of the
// further chunks, each of which then stands for twice as many.
proto::RebalancePlan PlanRebalance(const MetaReader& reader, const ServerRegistry& servers,
                                   const BalanceScope& scope, double threshold_percent,
                                   uint64_t bytes_per_second, const CopySpeed& speed,
                                   uint64_t exact_moves = 20'000);
// Only the servers and their targets, from a sample.
proto::RebalancePlan PlanTargets(const MetaReader& reader, const ServerRegistry& servers,
                                 const BalanceScope& scope);

}  // namespace cairn::master
