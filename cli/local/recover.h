// `cairn up --recover`: the local cluster's use of cli/recovery. All stores are on this machine, so all are
// compared, and no master can be out of reach.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <string>

#include "cli/core/context.h"

namespace cairn::cli {

struct LocalRecoveryOptions {
  bool wanted = false;
  std::string source;  // --from
  bool yes = false;
};

// Leaves the masters and etcd stopped, with one store from which `cairn up` founds a new log. The other
// stores and etcd's data are renamed. Can be repeated after a kill.
Status RecoverLocalCluster(Context& context, const LocalRecoveryOptions& options);

}  // namespace cairn::cli
