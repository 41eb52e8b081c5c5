// Binds directories of the node's mount into the kubelet's directories.
//
// Thread-safety: any thread, but one at a time for a target.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "common/status.h"

namespace cairn::csi {

inline constexpr int kProbeMs = 5'000;

struct Bind {
  std::string volume_id;
  std::string target;
  uint64_t flags = 0;  // MOUNT_ATTR_
  std::optional<uint32_t> group;
};

// As the kernel lists it. Does not look at its last component.
Result<std::string> ResolveTarget(const std::string& target);
// Why the mount of Cairn at `path` does not serve; empty if it does.
std::string ObstacleAt(const std::string& path);
// Succeeds if it is there, and replaces one whose mount was lost.
Status MakeBind(const std::string& mountpoint, const Bind& bind);
// Never asks the mount anything, and never deletes a file.
Status RemoveBind(const std::string& target);

}  // namespace cairn::csi
