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

bool MemberIsFull(const ChunkState& chunk) {
  return chunk.writer != nullptr &&
         std::ranges::any_of(chunk.writer->dropped(), [](const MemberProblem& problem) {
           return problem.status.code() == StatusCode::kNoSpace;
         });
}

// Refused by the master, or below the quorum because disks are full and there is no replacement.
bool IsHopeless(const ChunkState& chunk) {
  if (chunk.master_status.ok()) return false;
  return FailsAtOnce(chunk.master_status.code()) || (MemberIsFull(chunk) && chunk.writer->below_quorum());
}

// False while the chunk only queues behind others of the file, which then tell whether there is progress.
bool WaitsForAnswer(const ChunkState& chunk) {
  if (chunk.waiting_since_ns == 0) return false;
  if (chunk.writer == nullptr) return !chunk.announce_queued || !chunk.master_status.ok();
  return chunk.log.in_flight() != 0 || chunk.writer->sealing();
}

// The servers are there and refuse: this is no outage that a long timeout is meant to bridge.
bool IsRefused(const ChunkState& chunk) {
  if (chunk.writer == nullptr) return chunk.master_status.code() == StatusCode::kDamaged;
  return chunk.last_drop.code() == StatusCode::kNoSpace || chunk.last_drop.code() == StatusCode::kIoError;
}

}  // namespace

WriteFailures::WriteFailures(InodeId inode, const FileDataOptions& options, FileMonitor& monitor,
                             ChunkTable& chunks, WriteBudget& budget, StallClock& stalls)
    : inode_(inode),
      options_(options),
      monitor_(monitor),
      chunks_(chunks),
      budget_(budget),
      stalls_(stalls) {}

std::optional<Status> WriteFailures::Stalled(const ChunkState& chunk) const {
  if (!WaitsForAnswer(chunk)) return std::nullopt;
  const int64_t timeout_ms = IsRefused(chunk) ? PatienceMs(options_) : options_.write_timeout_ms;
  if (!IsHopeless(chunk) && !stalls_.Expired(chunk.progress_ns(), timeout_ms)) return std::nullopt;
  return Describe(chunk);
}

Status WriteFailures::Describe(const ChunkState& chunk) const {
  if (chunk.writer == nullptr) {
    if (!chunk.master_status.ok()) {
      return chunk.master_status.WithContext("write refused: chunk " + std::to_string(chunk.index) +
                                             " could not be opened for writing");
    }
    return Status(StatusCode::kNoQuorum, "write refused: chunk " + std::to_string(chunk.index) +
                                             " could not be opened for writing: no answer from the master");
  }
  Status status = chunk.writer->sealing() ? chunk.writer->SealError() : chunk.writer->QuorumError("write");
  StatusCode code = status.code();
  std::string message = status.message();
  if (!chunk.master_status.ok()) {
    message += "; " + chunk.master_status.message();
    if (FailsAtOnce(chunk.master_status.code())) code = chunk.master_status.code();
  }
  if (MemberIsFull(chunk)) code = StatusCode::kNoSpace;
  if (chunk.writer->dropped().empty() &&
      !chunk.last_drop.ok()) {  // just reconfigured: nobody had time to refuse again
    message += "; before the last change of the replica set: " + chunk.last_drop.message();
    if (chunk.last_drop.code() == StatusCode::kNoSpace) code = StatusCode::kNoSpace;
  }
  return Status(code, std::move(message));
}

void WriteFailures::Watch(ChunkState& chunk, int64_t now) {
  if (const std::optional<Status> stalled = Stalled(chunk))
    return IsHopeless(chunk) || IsRefused(chunk) ? Note(chunk, *stalled) : MarkFailed(chunk, *stalled);
  if (!WaitsForAnswer(chunk) || stalls_.Waited(chunk.progress_ns(), now) < PatienceNanos(options_)) return;
  if (&chunk == chunks_.OldestUnconfirmed() && !std::exchange(chunk.stall_logged, true))
    CAIRN_LOG(Warning, "inode {}: still trying: {}", ToString(inode_), Describe(chunk).message());
}

Status WriteFailures::Check(ChunkState& chunk) {
  if (const std::optional<Status> stalled = Stalled(chunk)) {
    Note(chunk, *stalled);
    return *stalled;
  }
  if (std::exchange(chunk.failed, false)) chunks_.Update(chunk);  // it was given more time
  return Status::Ok();
}

Status WriteFailures::CheckAll() {
  while (!chunks_.failed().empty()) CAIRN_RETURN_IF_ERROR(Check(chunks_.at(*chunks_.failed().begin())));
  ChunkState* oldest = chunks_.OldestUnconfirmed();
  return oldest == nullptr ? Status::Ok() : Check(*oldest);
}

void WriteFailures::MarkFailed(ChunkState& chunk, const Status& status) {
  budget_.SetAside();
  if (std::exchange(chunk.failed, true)) return;
  if (chunks_.failed().empty()) CAIRN_LOG(Error, "inode {}: {}", ToString(inode_), status.ToString());
  chunks_.Update(chunk);
  last_failure_ = status;
  monitor_.NotifyAll();
}

void WriteFailures::Note(ChunkState& chunk, const Status& status) {
  MarkFailed(chunk, status);
  if (std::exchange(chunk.failure_told, true)) return;
  ++write_error_.number;
  write_error_.status = last_failure_ = status;
}

void WriteFailures::NoteDataLost() {
  // Include the cause, such as full disks, which may not have been reported yet.
  const bool known = !chunks_.failed().empty();
  const std::string lost = "the lease was lost with " + std::to_string(budget_.dirty_bytes()) +
                           " buffered bytes that the write quorum had not confirmed";
  NoteLoss(known ? Status(last_failure_.code(), last_failure_.message() + "; " + lost)
                 : Status(StatusCode::kIoError, lost));
}

}  // namespace cairn::client
