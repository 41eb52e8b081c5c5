// Shell patterns in cluster paths, which the user's shell cannot expand.
//
// Thread-safety: MatchesPattern from any thread; ExpandGlob as Sessions.
#pragma once

#include <string>
#include <vector>

#include "cli/files/location.h"

namespace cairn::cli {

// fnmatch(3) with its `flags`, in the character set of the user's locale.
bool MatchesPattern(const std::string& pattern, const std::string& text, int flags = 0);

// The arguments that `argument` stands for, sorted, each with its "cairn:" prefix. A path component that
// exists literally is no pattern, and wildcards do not match a leading dot. Returns the argument itself if it
// is local or matches nothing. Expand all arguments before changing anything, and never expand a result.
Result<std::vector<std::string>> ExpandGlob(Sessions& sessions, const std::string& argument,
                                            bool plain_is_cluster);

}  // namespace cairn::cli
