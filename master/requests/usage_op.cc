#include "master/requests/usage_op.h"

#include "common/snapshot_inodes.h"
#include "master/log/commit_pipeline.h"
#include "master/sessions/session_registry.h"
#include "master/state/namespace_ops.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/usage_ledger.h"

namespace cairn::master {
namespace {

// A walk counts a file at the first name that it meets, the ledger at the name in the file's record.
bool LinksAgreeWithWalk(const Usage& total, bool alone, bool whole_volume) {
  const bool has_further_names = total[Usage::kEntries] != total.inodes() - 1;
  return alone ? whole_volume || !has_further_names : !has_further_names && total[Usage::kLinked] == 0;
}

}  // namespace

bool UsageRequestOp::MaySee(const Usage& below) const {
  const Rights& rights = deps_.sessions.Find(session)->rights;
  if (rights.all_volumes == proto::ACCESS_NONE && rights.admin == proto::ADMIN_NONE) {
    // Every identity may pass through "/".
    const bool passes = request_.usage().inode() == kRootInode.value() && rights.To(0) == proto::ACCESS_NONE;
    if (passes || below[Usage::kVolumes] != 0) return false;
  }
  proto::Credentials caller = request_.credentials();
  if (below[Usage::kOwners] == below[Usage::kPrivate] * OwnerMark(caller.uid())) return true;
  caller.clear_grants();  // they hold for the inodes of one owner only
  proto::InodeRecord closed;
  closed.set_type(proto::DIRECTORY);
  return CheckMode(closed, caller, kMayRead | kMayExecute).ok();
}

Progress UsageRequestOp::Try() {
  if (!writers_.Done()) return Progress::kWaiting;
  const proto::UsageOp& op = request_.usage();
  const InodeId inode(op.inode());
  if (IsSnapshotInode(inode)) return Reply({});  // it has neither totals nor quotas
  const auto state = LoadLedgerState(deps_.meta);
  if (!state)
    return Fail(
        {StatusCode::kNotSupported, "usage totals need feature level 4: run `cairn feature-level raise`"});
  const Result<Directory> directory = OpenDirectory(deps_.meta, inode);
  if (!directory.ok()) return Fail(directory.status());
  const Status listable = CheckMode(directory->record, request_.credentials(), kMayRead | kMayExecute);
  if (listable.code() == StatusCode::kNeedGroups) return Fail(listable);

  if (rules().Hold(ServiceRule::kTotalsAreCurrent))
    deps_.pipeline.Write([](MetaTxn* txn) { UsageLedger(txn).PassAllUp(); });
  const Usage total = LoadTotals(deps_.meta, inode).total;
  const Usage own = LoadCharge(deps_.meta, inode).value_or(InodeCharge()).usage;
  const bool visible = !state->counting() && listable.ok() && MaySee(total - own);
  const bool exact =
      visible && LinksAgreeWithWalk(total, op.alone(), inode == kRootInode || own[Usage::kVolumes] != 0);
  if ((exact || (visible && op.with_quotas())) && !std::exchange(recalled_, true)) {
    writers_.AddTree(inode);
    if (!writers_.Done()) return Progress::kWaiting;
  }

  proto::Reply reply;
  proto::UsageResult* result = reply.mutable_usage();
  result->set_counting(state->counting());
  if (exact && !writers_.incomplete()) {
    result->set_exact(true);
    result->set_bytes(total[Usage::kBytes]);
    result->set_allocated_bytes(total[Usage::kAllocated]);
    result->set_files(total[Usage::kFiles]);
    result->set_directories(total[Usage::kDirectories]);
  }
  if (op.with_quotas()) {
    for (const InodeId quota : QuotasOver(deps_.meta, inode))
      *result->add_quotas() = QuotaWithPath(deps_.meta, quota);
  }
  return Reply(std::move(reply));
}

}  // namespace cairn::master
