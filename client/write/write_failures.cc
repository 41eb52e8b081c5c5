#include "client/write/write_failures.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/log.h"

namespace cairn::client {
namespace {

using replication::MemberProblem;

// Failures that waiting does not cure within a write timeout.
bool FailsAtOnce(StatusCode code) {
  return code == StatusCode::kNoSpace || code == StatusCode::kQuotaExceeded ||
         code == StatusCode::kReadOnly || code == StatusCode::kFileTooLarge ||
         code == StatusCode::kInvalidArgument;
}

}  // namespace

WriteFailures::WriteFailures(InodeId inode, const FileDataOptions& options, FileMonitor& monitor,
                             ChunkTable& chunks, WriteBudget& budget)
    : inode_(inode), options_(options), monitor_(monitor), chunks_(chunks), budget_(budget) {}

std::optional<Status> WriteFailures::Stalled(const ChunkState& chunk, int64_t now) const {
  if (chunk.waiting_since_ns == 0) return std::nullopt;
  // Waits behind other chunks of the file: those tell. Not when it waits for its own seal, which began while
  // it was idle.
  const bool sealing = chunk.writer != nullptr && chunk.writer->sealing();
  if (chunk.writer != nullptr && chunk.log.in_flight() == 0 && !sealing) return std::nullopt;
  const bool timed_out = now - chunk.waiting_since_ns >= options_.write_timeout_ms * kNanosPerMilli;
  bool full = false;
  if (chunk.writer != nullptr) {
    for (const MemberProblem& problem : chunk.writer->dropped()) {
      full = full || problem.status.code() == StatusCode::kNoSpace;
    }
  }
  // Below the quorum because disks are full, and the master has no replacement: waiting does not help.
  const bool hopeless = FailsAtOnce(chunk.master_status.code()) ||
                        (full && chunk.writer->below_quorum() && !chunk.master_status.ok());
  if (!timed_out && !hopeless) return std::nullopt;
  if (chunk.writer == nullptr) {
    if (!chunk.master_status.ok()) {
      return chunk.master_status.WithContext("write refused: chunk " + std::to_string(chunk.index) +
                                             " could not be opened for writing");
    }
    return Status(StatusCode::kNoQuorum, "write refused: chunk " + std::to_string(chunk.index) +
                                             " could not be opened for writing: no answer from the master");
  }
  Status status = sealing ? chunk.writer->SealError() : chunk.writer->QuorumError("write");
  StatusCode code = status.code();
  std::string message = status.message();
  if (!chunk.master_status.ok()) {
    message += "; " + chunk.master_status.message();
    if (FailsAtOnce(chunk.master_status.code())) code = chunk.master_status.code();
  }
  if (full) code = StatusCode::kNoSpace;
  if (chunk.writer->dropped().empty() &&
      !chunk.last_drop.ok()) {  // just reconfigured: nobody had time to refuse again
    message += "; before the last change of members: " + chunk.last_drop.message();
    if (chunk.last_drop.code() == StatusCode::kNoSpace) code = StatusCode::kNoSpace;
  }
  return Status(code, std::move(message));
}

Status WriteFailures::Check(ChunkState& chunk, int64_t now) {
  const std::optional<Status> stalled = Stalled(chunk, now);
  if (!stalled) return Status::Ok();
  Note(chunk, *stalled);
  return *stalled;
}

Status WriteFailures::CheckAll() {
  const int64_t now = monitor_.Now();
  for (uint64_t index : chunks_.active()) CAIRN_RETURN_IF_ERROR(Check(chunks_.at(index), now));
  return Status::Ok();
}

void WriteFailures::Note(ChunkState& chunk, const Status& status) {
  budget_.SetAside();
  if (chunk.failed) return;
  chunk.failed = true;
  CAIRN_LOG(Error, "inode {}: {}", ToString(inode_), status.ToString());
  ++write_error_.number;
  write_error_.status = status;
  monitor_.NotifyAll();
}

void WriteFailures::NoteDataLost() {
  // Why it could not be written (disks are full, for example) says more than that it is gone, and may not
  // have been told yet.
  const bool failed = std::any_of(chunks_.active().begin(), chunks_.active().end(),
                                  [&](uint64_t index) { return chunks_.at(index).failed; });
  const bool known = failed && !write_error_.status.ok();
  const std::string lost = "the lease was lost with " + std::to_string(budget_.dirty_bytes()) +
                           " buffered bytes that the write quorum had not confirmed";
  write_error_.status = known
                            ? Status(write_error_.status.code(), write_error_.status.message() + "; " + lost)
                            : Status(StatusCode::kIoError, lost);
  ++write_error_.number;
}

}  // namespace cairn::client
