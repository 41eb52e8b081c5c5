// What the cluster's settings mean for a master.
//
// Thread-safety: core thread only; no other thread reads the options that change.
#pragma once

#include "master/runtime/options.h"
#include "proto/cairn/settings.pb.h"

namespace cairn::master {

void ApplySettings(const CoreOptions& flags, const proto::ClusterSettings& settings, CoreOptions* in_force);

}  // namespace cairn::master
