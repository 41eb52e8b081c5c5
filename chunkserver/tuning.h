// What the cluster's settings mean for a chunkserver.
//
// Thread-safety: a pure function.
#pragma once

#include "chunkserver/server.h"
#include "proto/cairn/settings.pb.h"

namespace cairn::chunkserver {

ServerOptions WithSettings(ServerOptions options, const proto::ClusterSettings& settings);

}  // namespace cairn::chunkserver
