// The rules that the threaded client keeps, each of which can be broken on purpose: tests/client/canary_test.cc must then see a promise
// broken. Those that only the simulator breaks are ServiceRules (common/service_rules.h). No flag or setting reaches these.
//
// Thread-safety: values.
#pragma once

#include <cstdint>

namespace cairn::client {

enum class ClientRule : uint8_t {
  kNone,
  kFlushBeforeAnswer,       // a recall is answered when what was buffered is on W replicas
  kPagesBeforeAnswer,       // and the kernel has dropped the pages of the file
  kNamesBeforeAnswer,       // or the names of the directory
  kAttributesEndWithLease,  // the kernel may keep attributes for no longer than is left of the lease
  kNamesEndWithLease,       // and a name
  kAbsenceEndsWithLease,    // and that a name does not exist
  kLostSessionPurges,       // what the kernel has from under lost leases goes
  kLossIsTold,              // each open handle hears of lost write-behind
  kLossIsToldOnce,          // and works again afterwards
  kCloseWaitsForQuorum,     // close returns when W replicas have what was written
  kSyncWriteWaits,          // a write with O_SYNC or O_DIRECT is not left in the buffer
  kFsyncReachesDisks,       // fsync waits for the disks of W replicas
  kFsyncWithoutLease,       // also for what was written under a lease that has ended
  kFsyncWaitsForMaster,     // and for the disk of the master
  kShrinkIsLoggedFirst,     // the master hears of a smaller size before the replicas: recovery only ever raises it
  kCount,
};

struct ClientRules {
  ClientRule broken = ClientRule::kNone;
  constexpr bool Hold(ClientRule rule) const { return broken != rule; }
};

}  // namespace cairn::client
