// The ways in which a volume can be used.
//
// Thread-safety: pure function.
#pragma once

#include <sys/mount.h>

#include <cstdint>
#include <map>
#include <string>

#include "common/input_text.h"
#include "csi/rpc/server.h"

namespace cairn::csi {

// The MOUNT_ATTR_ flags that it asks for, or why it cannot be had.
inline Result<uint64_t> BindFlagsOf(const v1::VolumeCapability& capability) {
  using Access = v1::VolumeCapability::AccessMode;
  static const std::map<std::string, uint64_t> kFlags{{"rw", 0},
                                                      {"ro", MOUNT_ATTR_RDONLY},
                                                      {"noexec", MOUNT_ATTR_NOEXEC},
                                                      {"nosuid", MOUNT_ATTR_NOSUID},
                                                      {"nodev", MOUNT_ATTR_NODEV}};
  const Access::Mode mode = capability.access_mode().mode();
  if (!capability.has_mount() || mode == Access::UNKNOWN)
    return Status(StatusCode::kInvalidArgument, "a volume needs an access mode and volumeMode: Filesystem");
  uint64_t flags = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV;
  if (mode == Access::SINGLE_NODE_READER_ONLY || mode == Access::MULTI_NODE_READER_ONLY)
    flags |= MOUNT_ATTR_RDONLY;
  for (const std::string& option : capability.mount().mount_flags()) {
    if (!kFlags.contains(option))
      return Status(StatusCode::kInvalidArgument, "mountOptions are ro, noexec, nosuid and nodev; " +
                                                      QuoteInput(option) +
                                                      " may fit the chart's mount.options");
    flags |= kFlags.at(option);
  }
  return flags;
}

}  // namespace cairn::csi
