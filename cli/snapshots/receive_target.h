// The volume that a stream goes into, which may have to be made first.
//
// Thread-safety: one thread.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "cli/snapshots/snapshot_volume.h"

namespace cairn::cli {

class ReceiveTarget {
 public:
  ReceiveTarget(const Context& context, Sessions& sessions, std::string argument)
      : context_(context), sessions_(sessions), argument_(std::move(argument)) {}

  // Succeeds without a volume if the path is missing and directly below the root.
  Status Open();
  Status Create();
  // Undoes Create, if it was called. Warns if that fails.
  void RemoveIfCreated();

  const std::optional<SnapshotVolume>& volume() const { return volume_; }
  const std::string& path() const { return location_.path; }

 private:
  const Context& context_;
  Sessions& sessions_;
  const std::string argument_;
  Location location_;
  std::optional<SnapshotVolume> volume_;
  bool created_ = false;
};

}  // namespace cairn::cli
