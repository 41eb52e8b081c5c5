// The patterns of --exclude, which are those of fnmatch(3) with rsync's rules for slashes:
//
//   *.o        a name at any depth          build/   the same, for directories only
//   obj/*.o    the end of a path            /tmp     directly in the source directory
//
// Thread-safety: pure function.
#pragma once

#include <string>
#include <vector>

#include "client/types.h"

namespace cairn::cli {

// `path` begins with the source's own name, which is empty for `DIR/.`.
bool IsExcluded(const std::vector<std::string>& patterns, const std::string& path, client::FileType type);

}  // namespace cairn::cli
