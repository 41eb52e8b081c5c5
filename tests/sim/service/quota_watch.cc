#include "tests/sim/service/quota_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/tenants/usage_records.h"

namespace cairn::sim::service {

// Recovery and repair fill holes, and a restore keeps newer bytes. Neither is refused for a quota.
Excuse QuotaWatch::WhyUsageIsInexact() const {
  return FirstExcuse(ExcuseIf(!cluster_.without_holes, Excuse::kSparseFiles),
                     ExcuseIf(cluster_.timeline.restored, Excuse::kRestored), cluster_.timeline.AnyLoss());
}

void QuotaWatch::CheckSeals(const proto::InodeCommit& commit) {
  if (!cluster_.Has(kQuotas)) return;
  for (const auto& seal : commit.seals()) {
    if (seal.never_begun() || !world_.cases.Judge(Checked::kCharges, WhyUsageIsInexact())) continue;
    if (seal.allocated_bytes() >= seal.length()) continue;
    world_.Fail(fmt::format("chunk {} is charged for {} of its {} bytes", seal.chunk(),
                            seal.allocated_bytes(), seal.length()));
  }
}

// A new master does not know the credit of a writer that stays away, or lapses before it has returned it.
bool QuotaWatch::WriterIsGivenUp(master::TestMaster& core) {
  master::Components& parts = core.parts();
  const bool unknown = std::exchange(credit_was_unknown_, parts.credits.Uncertain({kRootInode}));
  bool given_up = false;
  // If a request waits for its files, the session lapses and ends between two checks.
  for (const SessionId id : std::exchange(absent_writers_, {}))
    given_up |= parts.sessions.Find(id) == nullptr;
  for (const auto& [id, session] : parts.sessions.all()) {
    const bool writes = parts.leases.WriteLeaseCount(id) > 0;
    if (session.unclaimed && writes) absent_writers_.insert(id);
    given_up |= session.courtesy && (session.unclaimed || (unknown && writes));
  }
  return given_up;
}

Excuse QuotaWatch::WhyRoomIsInDoubt(master::TestMaster& core) {
  const std::vector<master::WriteLease> leases = master::AllWriteLeases(core.txn(), {}, SIZE_MAX);
  const bool new_master = std::exchange(incarnation_, core.incarnation()) != core.incarnation();
  // The credit of a file under recovery is unknown to a new master, and written off after two seconds.
  const bool recovering = std::ranges::any_of(leases, &master::WriteLease::vanished);
  if (!recovering) recovered_ms_ = world_.now();
  const Excuse forgotten =
      FirstExcuse(ExcuseIf(WriterIsGivenUp(core), Excuse::kWriterGivenUp),
                  ExcuseIf(recovering && new_master, Excuse::kRecoveryMetFailover),
                  ExcuseIf(world_.now() - recovered_ms_ >= 2'000, Excuse::kSlowRecovery));
  doubt_ = FirstExcuse(doubt_, forgotten);
  if (doubt_ == Excuse::kNone) return doubt_;

  const bool leases_may_return = new_master || core.sessions().InGrace(core.now()) ||
                                 core.log().tail_may_be_missing() || core.tail().HasHeld();
  const auto is_awaited = [this](const auto& held) { return awaited_.contains({held.inode, held.lease}); };
  if (forgotten != Excuse::kNone || recovering || leases_may_return) {
    rounds_ = 2;
  } else if (std::ranges::any_of(leases, is_awaited)) {
    return doubt_;
  } else if (--rounds_ == 0) {
    return std::exchange(doubt_, Excuse::kNone);
  }
  awaited_.clear();
  for (const master::WriteLease& held : leases) awaited_.emplace(held.inode, held.lease);
  return doubt_;
}

void QuotaWatch::CheckUsage() {
  if (!cluster_.Has(kQuotas)) return;
  master::TestMaster& core = *cluster_.masters.core();
  Excuse excuse = WhyUsageIsInexact();
  if (excuse == Excuse::kNone) excuse = WhyRoomIsInDoubt(core);
  const auto quota = master::LoadQuota(core.txn(), kRootInode);
  if (!quota) return;
  const uint64_t used_bytes = quota->used().bytes;
  if (excuse != Excuse::kNone) excused_bytes_ = std::max(excused_bytes_, used_bytes);
  // Only growth counts as a case, or a long quiet end would outweigh the faults.
  if (std::exchange(used_bytes_, used_bytes) < used_bytes) {
    world_.cases.Judge(Checked::kQuota, FirstExcuse(excuse, ExcuseIf(excused_bytes_ > quota->limit.bytes,
                                                                     Excuse::kEarlierExcess)));
  }
  // A deleted file stops counting with its last hold, and counts again if somebody has opened it meanwhile.
  uint64_t deleted_bytes = 0;
  for (const InodeId orphan : master::Orphans(core.txn(), {}, SIZE_MAX)) {
    if (const auto charge = master::LoadCharge(core.txn(), orphan))
      deleted_bytes += charge->usage[master::Usage::kAllocated];
  }
  if (used_bytes > std::max(quota->limit.bytes, excused_bytes_) + deleted_bytes)
    world_.Fail(fmt::format("{} bytes are used of a quota of {}", used_bytes, quota->limit.bytes));
}

}  // namespace cairn::sim::service
