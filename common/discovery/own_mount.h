// Tells whether a path lies in a mount of Cairn, without looking into that mount, which hangs while its
// cluster is away.
//
// Thread-safety: any thread.
#pragma once

#include <optional>
#include <string>

namespace cairn::discovery {

struct CairnMount {
  std::string point;
  std::string master;  // the first one that it was given
};

// `path` is absolute, and need not exist. Symbolic links are followed only on local file systems.
std::optional<CairnMount> CairnMountHolding(const std::string& path);
// True only if the mount's master answers, within a second, for a cluster other than `cluster`.
bool IsOfAnotherCluster(const CairnMount& mount, const std::string& cluster);

}  // namespace cairn::discovery
