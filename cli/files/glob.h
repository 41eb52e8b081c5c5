// Shell patterns in cluster paths, which the user's shell cannot expand.
//
// Thread-safety: as Sessions.
#pragma once

#include <string>
#include <vector>

#include "cli/core/pattern.h"
#include "cli/files/location.h"

namespace cairn::cli {

// The arguments that `argument` stands for, sorted, each with its "cairn:" prefix. A path component that
// exists literally is no pattern, and wildcards do not match a leading dot. Returns the argument itself if it
// is local or matches nothing. Expand all arguments before changing anything, and never expand a result.
Result<std::vector<std::string>> ExpandGlob(Sessions& sessions, const std::string& argument,
                                            bool plain_is_cluster);

}  // namespace cairn::cli
