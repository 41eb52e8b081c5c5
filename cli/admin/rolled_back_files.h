// The files that lost unsynced writes in a power cut, for `cairn loss` and `cairn fsck`.
//
// Thread-safety: the main thread.
#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "cli/core/context.h"
#include "proto/cairn/recovery.pb.h"

namespace cairn::cli {

struct RolledBackFiles {
  enum class Action : uint8_t {
    kList,
    kListIfKept,  // a master that is too old to keep the list has none
    kDismiss,
  };

  // Those at or below `paths`, or all. `inode`: what the only path leads to, if that is known.
  static Result<RolledBackFiles> Fetch(Context& context, std::vector<std::string> paths, Action action,
                                       uint64_t inode = 0);

  nlohmann::json Json() const;
  // A line for each file, then what to do. Empty if there is nothing to say.
  std::string Text() const;

  std::vector<proto::RolledBackFile> files;  // by path
  bool searching = false;                    // as in proto::RollbacksResponse
};

}  // namespace cairn::cli
