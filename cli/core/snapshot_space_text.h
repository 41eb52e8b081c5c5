// The line that says how much only a volume's snapshots hold.
//
// Thread-safety: a pure function.
#pragma once

#include <fmt/format.h>

#include <string>

#include "cli/core/format.h"

namespace cairn::cli {

// `quota_bytes` 0: no limit.
inline std::string SnapshotSpaceText(const std::string& volume, uint64_t bytes, uint64_t quota_bytes) {
  return fmt::format("the snapshots of {} hold {}{}\n", Printable(volume), HumanBytes(bytes),
                     quota_bytes == 0 ? "" : "; their limit is " + HumanBytes(quota_bytes));
}

}  // namespace cairn::cli
