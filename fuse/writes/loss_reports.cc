#include "fuse/writes/loss_reports.h"

#include <optional>

#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {

Status LossReports::AtWrite(client::Handle handle) {
  const client::DataLoss loss = client_->LastLoss(handle);
  if (loss.at_ns == 0) return Status::Ok();
  const MutexLock lock(mu_);
  return by_handle_[handle].TellsWrite(loss.at_ns) ? loss.status : Status::Ok();
}

Status LossReports::AtSync(client::Handle handle, pid_t thread, Status outcome) {
  if (const client::DataLoss loss = client_->LastLoss(handle); loss.at_ns != 0) {
    // The kernel syncs after each write with O_SYNC, and such a logger must not fail twice.
    if (calls_.CurrentOfSender(thread, /*may_be_async=*/true).kind == CurrentCall::Kind::kWrite) {
      CAIRN_RETURN_IF_ERROR(AtWrite(handle));
      return outcome;
    }
    const Process process = ProcessOf(thread).value_or(Process());
    const MutexLock lock(mu_);
    if (by_handle_[handle].TellsSync(loss.at_ns, process)) outcome = loss.status;
  }
  if (!outcome.ok() && outcome.code() != StatusCode::kInterrupted) client_->NoteFailureSeen(handle);
  return outcome;
}

Status LossReports::AtClose(client::Handle handle, pid_t thread, uint64_t lock_owner, Status outcome) {
  const client::DataLoss loss = client_->LastLoss(handle);
  const bool lost = loss.at_ns != 0 && loss.of_writer;
  if (!lost && outcome.ok()) return outcome;
  const std::optional<Process> process = ProcessOf(thread);
  // Bash passes on no error of close. But after one it stops undoing a command's redirections, and the rest
  // of the script writes to the wrong file.
  if (!process || RunsBash(*process)) return outcome;
  const CurrentCall call = calls_.CurrentOfSender(thread, /*may_be_async=*/false);
  bool seen = outcome.code() != StatusCode::kInterrupted;  // a program may take EINTR for success
  if (lost) {
    LossMarks::Close close{.owner = lock_owner};
    if (call.kind != CurrentCall::Kind::kHidden)
      close.descriptor = call.closes ? call.fd : LossMarks::Close::kUnseen;
    const MutexLock lock(mu_);
    seen = by_handle_[handle].TellsClose(loss.at_ns, *process, close, clock_->NowNanos());
    // Programs are promised EIO for mapped pages beyond a quota.
    const bool quota = loss.status.code() == StatusCode::kQuotaExceeded;
    if (seen) outcome = quota ? Status(StatusCode::kIoError, loss.status.message()) : loss.status;
  }
  if (seen && call.closes) client_->NoteFailureSeen(handle);
  return outcome;
}

Status LossReports::AtFill(client::Handle reader, client::Handle mappable) {
  const client::DataLoss loss = client_->LastLoss(mappable);
  if (loss.at_ns == 0) return Status::Ok();
  const MutexLock lock(mu_);
  for (const client::Handle handle : {reader, mappable}) {
    const auto marks = by_handle_.find(handle);
    if (marks != by_handle_.end() && marks->second.Synced(loss.at_ns)) return Status::Ok();
  }
  return {StatusCode::kIoError,
          loss.status.message() + "; it is mapped under a lock, so restart its programs"};
}

Status LossReports::AtRelease(client::Handle handle) {
  const client::DataLoss loss = client_->LastLoss(handle);
  if (loss.at_ns == 0) return Status::Ok();
  const MutexLock lock(mu_);
  return by_handle_.erase(handle) == 0 && loss.of_writer ? loss.status : Status::Ok();
}

void LossReports::Export(proto::KernelHandover* record) {
  const MutexLock lock(mu_);
  for (const auto& [handle, marks] : by_handle_)
    marks.Export(&(*record->mutable_loss_marks())[static_cast<uint64_t>(handle)]);
}

void LossReports::Import(const proto::KernelHandover& record) {
  const MutexLock lock(mu_);
  for (const auto& saved : record.loss_marks())
    by_handle_[static_cast<client::Handle>(saved.first)].Import(saved.second);
}

}  // namespace cairn::fuse
