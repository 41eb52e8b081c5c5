#include "master/requests/credit_op.h"

#include "master/quota/credit_table.h"
#include "master/sessions/lease_table.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/usage_records.h"

namespace cairn::master {

Progress CreditRequestOp::Try() {
  if (recalled_quota_) return AwaitWriters();
  const proto::CreditOp& op = request_.credit();
  const InodeId file(op.inode());
  const HeldLease* held = deps_.leases.Find(file, session);
  if (held != nullptr && held->mode == LeaseMode::kWrite && held->number == Epoch(op.lease())) {
    if (const auto total = deps_.credits.Raise(op)) return Answer(*total);
  } else if (op.mid_append()) {
    return Answer(0);
  }
  if (op.needed_bytes() == 0) return Answer(0);
  // Also if the lease has ended: one that keeps changing hands would never be refused otherwise.
  const std::vector<InodeId> quotas = QuotasOfInode(deps_.meta, file);
  const InodeId tightest = deps_.credits.RoomIn(quotas).quota;
  if (op.mid_append()) return Fail(deps_.credits.Refuse(tightest));  // a recall would wait for this append
  if (deps_.credits.Uncertain(quotas)) {
    WakeAfter(kBusyNanos);
    return Progress::kWaiting;
  }
  if (deps_.credits.RoomIn(quotas).bytes >= op.needed_bytes()) return Answer(0);
  recalled_quota_ = tightest;
  writers_.Add(deps_.credits.WrittenBelow(tightest));
  return AwaitWriters();
}

Progress CreditRequestOp::AwaitWriters() {
  const proto::CreditOp& op = request_.credit();
  // Enough may have come back before the slowest writer has answered.
  if (deps_.credits.RoomIn({recalled_quota_}).bytes >= op.needed_bytes()) return Answer(0);
  if (!writers_.Done()) return Progress::kWaiting;
  writers_.WriteOff(recalled_quota_);
  if (LoadQuota(deps_.meta, recalled_quota_).value_or(QuotaRecord()).left().bytes >= op.needed_bytes())
    return Answer(0);
  return Fail(deps_.credits.Refuse(recalled_quota_));
}

Progress CreditRequestOp::Answer(uint64_t total_bytes) {
  proto::Reply reply;
  reply.mutable_credit()->set_total_bytes(total_bytes);
  return Reply(std::move(reply));
}

}  // namespace cairn::master
