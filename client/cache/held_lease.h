// A lease that the master has granted to this client.
//
// Thread-safety: plain values.
#pragma once

#include <cstdint>

namespace cairn::client {

enum class LeaseKind : uint8_t { kNone = 0, kRead = 1, kWrite = 2 };

struct HeldLease {
  LeaseKind kind = LeaseKind::kNone;
  uint64_t number = 0;
  // Equal while some lease on the inode was held without interruption: what was read under one number is
  // still good under the next one.
  uint64_t tenure = 0;
  bool operator==(const HeldLease&) const = default;
};

}  // namespace cairn::client
