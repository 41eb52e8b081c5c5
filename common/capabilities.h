// The Linux capabilities that concern files, as bit masks numbered as in capabilities(7).
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>

namespace cairn {

// Sent between processes: do not change the values.
inline constexpr uint32_t kCapChown = 1U << 0;
inline constexpr uint32_t kCapDacOverride = 1U << 1;
inline constexpr uint32_t kCapDacReadSearch = 1U << 2;
inline constexpr uint32_t kCapFowner = 1U << 3;
inline constexpr uint32_t kCapFsetid = 1U << 4;
inline constexpr uint32_t kCapSysAdmin = 1U << 21;
inline constexpr uint32_t kCapMknod = 1U << 27;
inline constexpr uint32_t kCapSetfcap = 1U << 31;

// Those that a user namespace confers over the inodes whose owner and group it maps.
inline constexpr uint32_t kNamespacedCaps =
    kCapChown | kCapDacOverride | kCapDacReadSearch | kCapFowner | kCapFsetid | kCapSetfcap;
inline constexpr uint32_t kAllFileCaps = kNamespacedCaps | kCapSysAdmin | kCapMknod;

// What a caller has unless it says otherwise.
constexpr uint32_t DefaultCapabilities(uint32_t uid) { return uid == 0 ? kAllFileCaps : 0; }

// Whether `capabilities` allow the access `mask` (bits as in access(2)) whatever the mode and the ACL say.
constexpr bool OverridesMode(uint32_t capabilities, bool directory, uint32_t mode, uint32_t mask) {
  const bool writes = (mask & 2) != 0;
  const bool executes = (mask & 1) != 0 && !directory;
  if ((capabilities & kCapDacOverride) != 0) return !executes || (mode & 0111) != 0;
  return (capabilities & kCapDacReadSearch) != 0 && !writes && !executes;
}

}  // namespace cairn
