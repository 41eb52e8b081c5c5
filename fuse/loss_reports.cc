#include "fuse/loss_reports.h"

#include <optional>
#include <utility>

#include "client/session/convert.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {

LossReports::Reports& LossReports::Of(client::Handle handle) {
  used_ = true;
  return by_handle_[handle];
}

client::DataLoss LossReports::RefusedPage(client::Handle handle) {
  if (!used_) return {};
  const MutexLock lock(mu_);
  const auto found = by_handle_.find(handle);
  return found == by_handle_.end() ? client::DataLoss() : found->second.refused_page;
}

bool LossReports::Any(client::Handle handle) {
  return client_->LastLoss(handle).at_ns != 0 || RefusedPage(handle).at_ns != 0;
}

Status LossReports::AtWrite(client::Handle handle) {
  const client::DataLoss loss = client_->LastLoss(handle);
  if (loss.at_ns == 0) return Status::Ok();
  const MutexLock lock(mu_);
  return Of(handle).data.TellsWrite(loss.at_ns) ? loss.status : Status::Ok();
}

Status LossReports::AtSync(client::Handle handle, pid_t thread, Status outcome) {
  const client::DataLoss loss = client_->LastLoss(handle);
  const client::DataLoss page = RefusedPage(handle);
  if (loss.at_ns != 0 || page.at_ns != 0) {
    // The kernel syncs after each write with O_SYNC, and such a logger must not fail twice.
    if (calls_.CurrentOfSender(thread, /*may_be_async=*/true).kind == CurrentCall::Kind::kWrite) {
      CAIRN_RETURN_IF_ERROR(AtWrite(handle));
      return outcome;
    }
    const Process process = ProcessOf(thread).value_or(Process());
    const MutexLock lock(mu_);
    Reports& reports = Of(handle);
    if (loss.at_ns != 0 && reports.data.TellsSync(loss.at_ns, process)) outcome = loss.status;
    if (page.at_ns != 0)
      reports.pages.TellsSync(page.at_ns, process);  // the kernel has failed an earlier one
  }
  if (!outcome.ok() && outcome.code() != StatusCode::kInterrupted) client_->NoteFailureSeen(handle);
  return outcome;
}

Status LossReports::AtClose(client::Handle handle, pid_t thread, uint64_t lock_owner, Status outcome) {
  client::DataLoss loss = client_->LastLoss(handle);
  if (!loss.of_writer) loss = {};
  const client::DataLoss page = RefusedPage(handle);
  const bool lost = loss.at_ns != 0 || page.at_ns != 0;
  if (!lost && outcome.ok()) return outcome;
  const std::optional<Process> process = ProcessOf(thread);
  // Bash passes on no error of close. But after one it stops undoing a command's redirections, and the rest
  // of the script writes to the wrong file.
  if (!process || RunsBash(*process)) return outcome;
  const CurrentCall call = calls_.CurrentOfSender(thread, /*may_be_async=*/false);
  LossMarks::Close close{.owner = lock_owner};
  if (call.kind != CurrentCall::Kind::kHidden)
    close.descriptor = call.closes ? call.fd : LossMarks::Close::kUnseen;
  // The program may take EINTR for success, and a process that started after the loss did not cause it.
  bool seen = !lost && outcome.code() != StatusCode::kInterrupted;
  if (lost) {
    const int64_t now_ns = clock_->NowNanos();
    const MutexLock lock(mu_);
    Reports& reports = Of(handle);
    if (page.at_ns != 0 && reports.pages.TellsClose(page.at_ns, *process, close, now_ns))
      outcome = page.status;
    seen = loss.at_ns != 0 && reports.data.TellsClose(loss.at_ns, *process, close, now_ns);
    if (seen) outcome = loss.status;
  }
  if (seen && call.closes) client_->NoteFailureSeen(handle);
  return outcome;
}

Status LossReports::AtFill(client::Handle reader, const std::vector<client::Handle>& mappable) {
  for (const client::Handle handle : mappable) {
    const client::DataLoss loss = client_->LastLoss(handle);
    if (loss.at_ns == 0) continue;
    const MutexLock lock(mu_);
    const auto synced = [&](client::Handle each) CAIRN_REQUIRES(mu_) {
      const auto found = by_handle_.find(each);
      return found != by_handle_.end() && found->second.data.Synced(loss.at_ns);
    };
    if (!synced(handle) && !synced(reader))
      return {StatusCode::kIoError,
              loss.status.message() + "; it is mapped under a lock, so restart its programs"};
  }
  return Status::Ok();
}

void LossReports::OnPageRefused(client::Handle mappable, const Status& why) {
  const MutexLock lock(mu_);
  Of(mappable).refused_page = {clock_->NowNanos(), {StatusCode::kIoError, why.message()}};
}

Status LossReports::AtRelease(client::Handle handle) {
  const client::DataLoss loss = client_->LastLoss(handle);
  if (used_) {
    const MutexLock lock(mu_);
    if (by_handle_.erase(handle) != 0) return Status::Ok();
  }
  return loss.of_writer ? loss.status : Status::Ok();
}

void LossReports::Export(proto::KernelHandover* record) {
  const MutexLock lock(mu_);
  for (const auto& [handle, reports] : by_handle_) {
    proto::KernelHandover::LossReports* saved = record->add_loss_reports();
    saved->set_handle(static_cast<uint64_t>(handle));
    reports.data.Export(saved->mutable_data());
    reports.pages.Export(saved->mutable_pages());
    *saved->mutable_refused_page() = client::ToProto(reports.refused_page.status);
    saved->set_refused_page_ns(reports.refused_page.at_ns);
  }
}

void LossReports::Import(const proto::KernelHandover& record) {
  const MutexLock lock(mu_);
  for (const proto::KernelHandover::LossReports& saved : record.loss_reports()) {
    Reports& reports = Of(static_cast<client::Handle>(saved.handle()));
    reports.data.Import(saved.data());
    reports.pages.Import(saved.pages());
    reports.refused_page = {saved.refused_page_ns(), client::FromProto(saved.refused_page())};
  }
}

}  // namespace cairn::fuse
