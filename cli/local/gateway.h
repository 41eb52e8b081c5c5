// The S3 gateway of a local cluster, and its key in D/run/s3.env.
//
// Thread-safety: one thread.
#pragma once

#include "cli/local/cluster.h"
#include "cli/local/up.h"

namespace cairn::cli {

// Starts it, or stops and forgets it, as the options say.
Status UpdateLocalGateway(Context& context, LocalCluster& cluster, const UpOptions& options);
// If it runs, prints its endpoint and a command to try.
void TellLocalGateway(Context& context, LocalCluster& cluster);

}  // namespace cairn::cli
