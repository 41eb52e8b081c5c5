#include "client/files/lease_runner.h"

#include <mutex>
#include <shared_mutex>
#include <utility>

#include "client/client.h"
#include "client/files/handle_table.h"
#include "client/interrupt.h"

namespace cairn::client {
namespace {

constexpr int kMostAttempts = 100;
constexpr int kMostUselessLeases = 3;

// Fails if the file has lost changes since the operation began to apply its own.
Status CheckAppliedSurvived(Operation& op) {
  const MutexLock lock(op.file->mu);
  const FileFailures& failures = op.file->failures;
  if (op.applied == 0) op.loss_number = failures.loss_number;
  return op.loss_number == failures.loss_number ? Status::Ok() : failures.loss.status;
}

}  // namespace

LeaseRunner::LeaseRunner(Session* session, LeaseCache* cache, WrittenFileSet* written, LeaseGate* gate,
                         LeaseLowering* lowering, int64_t request_timeout_ms)
    : session_(session),
      cache_(cache),
      written_(written),
      gate_(gate),
      lowering_(lowering),
      request_timeout_ms_(request_timeout_ms) {}

Status LeaseRunner::RunStep(Operation& op, const std::function<Status()>& step) {
  const bool asks = op.need.kind != LeaseKind::kNone;
  HeldLease refused_before;
  for (int attempts = 0, useless_leases = 0;;) {
    Status status;
    {
      CAIRN_ASSIGN_OR_RETURN(const FileUse use,
                             asks ? gate_->Enter(op.file, op.need, op.caller)
                                  : EnterIfWriting(op.file, DeadlineAfter(request_timeout_ms_)));
      op.lease = use.lease();
      if (use) status = TakeTurn(op, step);
    }
    if (status.code() == StatusCode::kQuotaExceeded && op.credit != nullptr && op.credit->is_short()) {
      const Acquiring waiting(*op.file, op.need.locked);
      CAIRN_RETURN_IF_ERROR(op.credit->Ask(op.mid_append));
      continue;
    }
    if (status.code() != StatusCode::kLeaseLost) return status;
    if (op.complete) return Status::Ok();
    if (++attempts == kMostAttempts) return status;
    const bool refused_twice = std::exchange(refused_before, op.lease) == op.lease;
    if (!refused_twice || op.lease.kind != LeaseKind::kWrite || Attached(*op.file) != op.lease) continue;
    // Nothing can be written under this lease: it was fenced, or its return did not reach the master.
    if (++useless_leases > kMostUselessLeases) return status;
    const Acquiring waiting(*op.file, op.need.locked);
    lowering_->LowerIdle({op.file}, LeaseKind::kNone, /*only_if_idle=*/false);
  }
}

Status LeaseRunner::TakeTurn(Operation& op, const std::function<Status()>& step) {
  if (op.handle != nullptr) CAIRN_RETURN_IF_ERROR(CheckLockKept(*op.handle));
  if (op.turn == Turn::kNone) return step();
  std::unique_lock order(op.file->order_mu, std::defer_lock);
  std::unique_lock alone(op.file->write_mu, std::defer_lock);
  std::shared_lock shared(op.file->write_mu, std::defer_lock);
  if (op.turn != Turn::kWrite) CAIRN_RETURN_IF_ERROR(LockInterruptibly(order));
  CAIRN_RETURN_IF_ERROR(op.turn == Turn::kAlone ? LockInterruptibly(alone) : LockInterruptibly(shared));
  CAIRN_RETURN_IF_ERROR(CheckAppliedSurvived(op));
  Status status = step();
  written_->Mark(op.file);
  return status;
}

Status LeaseRunner::WhileLeased(const OpenFile& file, const HeldLease& lease,
                                const std::function<Status()>& read) {
  // Under a lost lease, `read` would ask for an outdated stamp until it timed out.
  const auto lost = [&] { return cache_->Lease(file.inode).tenure != lease.tenure; };
  const InterruptScope until_lost(std::cref(lost));
  Status status = read();
  // Cached and local reads pass no chunkserver that would notice a newer version. If the process was paused,
  // the lease may have expired during the read.
  if ((status.ok() && !session_->ConfirmLeases()) || lost())
    return {StatusCode::kLeaseLost, "the lease ended while the file was read"};
  return status;
}

}  // namespace cairn::client
