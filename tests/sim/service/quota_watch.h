// Checks that usage stays within the quota of the root, and that writers are charged for what they wrote.
//
// A master may give the room of a lost writer to others (docs/design/quotas.md). The limit is then not judged
// until the leases of that time have ended, and also those granted meanwhile. Afterwards, usage may stay as
// high as it got, but no higher.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <set>
#include <utility>
#include <vector>

#include "master/state/chunk_queries.h"
#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

class QuotaWatch {
 public:
  explicit QuotaWatch(Cluster* cluster) : cluster_(*cluster), world_(cluster->world) {}

  void CheckSeals(const proto::InodeCommit& commit);
  // Call often, while a master leads.
  void CheckUsage();

 private:
  Excuse WhyUsageIsInexact() const;
  bool WriterIsGivenUp(master::TestMaster& core);
  Excuse WhyRoomIsInDoubt(master::TestMaster& core);

  Cluster& cluster_;
  World& world_;
  // At the previous check.
  uint64_t incarnation_ = 0;
  uint64_t used_bytes_ = 0;
  bool credit_was_unknown_ = false;
  std::set<SessionId> absent_writers_;

  int64_t recovered_ms_ = 0;  // when no file was under recovery
  Excuse doubt_ = Excuse::kNone;
  std::set<std::pair<InodeId, Epoch>> awaited_;  // write leases
  int rounds_ = 0;                               // of such leases, until the doubt ends
  uint64_t excused_bytes_ = 0;                   // the highest usage while in doubt
};

}  // namespace cairn::sim::service
