// `cairn mv` between volumes: copies to a temporary name, renames the copy, then removes the source.
//
// Thread-safety: one thread.
#pragma once

#include "cli/copy/tree.h"
#include "cli/files/location.h"

namespace cairn::cli {

// A failed copy leaves source and target as they were. Files that change during the copy stay in the source.
Status MoveByCopy(Context& context, const ClusterPath& source, const ClusterPath& target, IfExists if_exists);

}  // namespace cairn::cli
