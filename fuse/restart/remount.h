// `mount -o remount`. The kernel tells a FUSE process nothing of it, so the command does, through the socket
// of restarter.h:
//
//   kCheckOptionVerb for each option -> mount(2) -> kRemountedVerb
//
// Each request has its own connection, and is answered with kRemountAccepted or the reason for a failure.
//
// Thread-safety: stateless.
#pragma once

#include <string_view>

#include "fuse/options.h"

namespace cairn::fuse {

inline constexpr std::string_view kCheckOptionVerb = "option ";
inline constexpr std::string_view kRemountedVerb = "remounted";
inline constexpr std::string_view kRemountAccepted = "ok";

// An error means that nothing has changed. Trouble with the mount's process is only a warning.
Status Remount(const MountOptions& options, const WarningSink& warn);

}  // namespace cairn::fuse
