#include "client/records/record_appender.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <thread>

#include "client/interrupt.h"
#include "client/records/record_format.h"
#include "common/backoff.h"

namespace cairn::client {
namespace {

// A recall waits for a whole group, also on a slow link. A larger record is a group by itself.
constexpr size_t kRecordGroupBytes = 256 << 10;
constexpr std::chrono::milliseconds kLongestRecordPause{100};

Status RecordAppendInterrupted() { return {StatusCode::kInterrupted, "interrupted while appending records"}; }

}  // namespace

RecordAppender::RecordAppender(std::unique_ptr<RecordStorage> storage, std::string path, uint64_t producer,
                               const RecordWriterOptions& options, ServiceRules rules)
    : storage_(std::move(storage)),
      path_(std::move(path)),
      producer_(producer),
      options_(options),
      rules_(rules) {}

Status RecordAppender::Start() {
  const auto check = [this](const RecordFileState& file) { return CheckEnd(file); };
  return storage_->Step(LeaseFor::kReading, 0, check).WithContext(path_);
}

size_t RecordAppender::max_record_bytes() const {
  return std::min<uint64_t>(kMaxRecordBytes, storage_->chunk_bytes() - kRecordHeadBytes - kEndMarkBytes);
}

Result<uint64_t> RecordAppender::Measure(std::span<const std::string_view> records) const {
  const auto refuse = [this](const std::string& why) {
    return Status(StatusCode::kArgumentTooBig, path_ + ": " + why + "; nothing was appended");
  };
  if (records.size() > kMaxBatchRecords)
    return refuse(fmt::format("a batch has at most {} records, not {}", kMaxBatchRecords, records.size()));
  const size_t limit = max_record_bytes();
  uint64_t bytes = 0;
  for (size_t i = 0; i < records.size(); ++i) {
    if (records[i].size() > limit) {
      return refuse(fmt::format("the record at index {} has {} bytes, and the limit is {}{}", i,
                                records[i].size(), limit,
                                limit < kMaxRecordBytes ? " with this file's chunk size" : ""));
    }
    bytes += records[i].size();
  }
  if (bytes > kMaxBatchBytes)
    return refuse(fmt::format("a batch has at most {} bytes, not {}", kMaxBatchBytes, bytes));
  return bytes;
}

Appended RecordAppender::Append(std::span<const std::string_view> records) {
  const Result<uint64_t> bytes = Measure(records);
  if (!bytes.ok() || records.empty()) return {bytes.status(), {}};
  if (Status paced = storage_->Pace(0, *bytes + records.size() * RecordFrameBytes(0)); !paced.ok())
    return {std::move(paced), {}};

  Batch batch{.records = records};
  const MutexLock lock(mu_);
  queue_.push_back(&batch);
  while (!batch.outcome) {
    if (sending_) {
      changed_.WaitFor(mu_, kLongestRecordPause);
      if (!batch.outcome && ThreadInterrupted()) Finish(batch, RecordAppendInterrupted());
      continue;
    }
    sending_ = true;
    mu_.unlock();
    const Status sent = SendWithRetries();
    mu_.lock();
    sending_ = false;
    if (sent.code() == StatusCode::kInterrupted) {
      Finish(batch, sent);  // another thread takes the group over
    } else if (!sent.ok()) {
      while (!queue_.empty()) Finish(*queue_.front(), sent);
    }
    changed_.NotifyAll();
  }
  return {*std::move(batch.outcome), std::move(batch.stored)};
}

void RecordAppender::Finish(Batch& batch, const Status& status) {
  std::erase(queue_, &batch);
  if (status.ok()) {
    batch.outcome = status;
  } else if (!batch.unconfirmed.empty()) {
    batch.outcome =
        Status(StatusCode::kMayHaveCommitted,
               fmt::format("{}: {}; {} more record(s) may be stored: read from offset {} to find out", path_,
                           status.message(), batch.unconfirmed.size(), batch.unconfirmed.front()));
  } else {
    // Here an unknown outcome is that of a request for the lease, not of a record.
    const StatusCode code =
        status.code() == StatusCode::kMayHaveCommitted ? StatusCode::kUnavailable : status.code();
    batch.outcome = Status(code, path_ + ": " + status.message());
  }
}

Status RecordAppender::SendWithRetries() {
  using std::chrono::milliseconds;
  std::optional<std::chrono::steady_clock::time_point> first_failure;
  constexpr Backoff kBackoff{milliseconds(1), kLongestRecordPause};
  for (milliseconds pause = kBackoff.first;; pause = kBackoff.Next(pause)) {
    Status status = storage_->Step(LeaseFor::kAppending, checked_.size,
                                   [this](const RecordFileState& file) { return Send(file); });
    if (status.ok() && time_mark_.offset != 0)
      (void)storage_->NoteTime(std::exchange(time_mark_, {}));  // a later mark covers its records
    if (!IsPassingTrouble(status)) return status;
    const auto now = std::chrono::steady_clock::now();
    if (!first_failure) first_failure = now;
    if (std::chrono::duration_cast<milliseconds>(now - *first_failure).count() >= options_.retry_ms)
      return status;
    std::this_thread::sleep_for(pause);
    if (ThreadInterrupted()) return RecordAppendInterrupted();
  }
}

Status RecordAppender::Send(const RecordFileState& file) {
  if (!group_.empty()) {
    CAIRN_ASSIGN_OR_RETURN(const std::string found, storage_->Read(group_offset_, group_.size()));
    if (found == group_ && rules_.Hold(ServiceRule::kRecordIsSoughtFirst)) return AcknowledgeGroup();
    if (found.starts_with(std::string(kEndMarkBytes, '\0')) &&
        rules_.Hold(ServiceRule::kTrimmedIsUndecided)) {
      group_.clear();
      return {StatusCode::kTrimmed, "it was trimmed before the outcome of an append was known"};
    }
    DropGroup();
  }
  if (file.removed) return {StatusCode::kStaleHandle, "the file was removed or replaced; open it again"};
  CAIRN_RETURN_IF_ERROR(CheckEnd(file));
  // Otherwise a power failure could keep the new chunk and lose the end of the one before it.
  if (file.size != 0 && file.size % storage_->chunk_bytes() == 0)
    CAIRN_RETURN_IF_ERROR(storage_->SyncChunks());

  // The mtime is about to be overwritten. Only the first producer of each period finds it in an earlier one.
  if (file.size != 0 && file.modified_seconds / kTimeMarkSeconds < file.now_seconds / kTimeMarkSeconds) {
    CAIRN_ASSIGN_OR_RETURN(time_mark_, TimeMarkAt(*storage_, file.size, file));
  }

  FormGroup(file.size);
  if (Status submitted = storage_->Submit(group_offset_, group_); !submitted.ok()) {
    DropGroup();
    return submitted;
  }
  CAIRN_RETURN_IF_ERROR(storage_->Confirm());
  checked_.size += group_.size();
  return AcknowledgeGroup();
}

// Readers stop at foreign bytes, and would never reach a record that was acknowledged behind them.
Status RecordAppender::CheckEnd(const RecordFileState& file) {
  if (file.size != 0 && (file.size != checked_.size || file.lease != checked_.lease)) {
    CAIRN_ASSIGN_OR_RETURN(const RecordsEnd end, FindRecordsEnd(*storage_, file.size));
    if (end.sealed) return {StatusCode::kSealed, "it is sealed and takes no more records; use a new file"};
  }
  checked_ = file;
  return Status::Ok();
}

void RecordAppender::FormGroup(uint64_t offset) {
  group_offset_ = offset;
  const uint64_t room = storage_->chunk_bytes() - offset % storage_->chunk_bytes();
  const MutexLock lock(mu_);
  for (Batch* batch : queue_) {
    for (const std::string_view payload : batch->records.subspan(batch->stored.size())) {
      const size_t grown = group_.size() + RecordFrameBytes(payload.size());
      if (!group_.empty() && grown > std::min<uint64_t>(room, kRecordGroupBytes)) return;
      if (grown > room) return EncodeRecordPadding(offset, room, &group_);
      batch->unconfirmed.push_back(offset + group_.size());
      EncodeRecordFrame(batch->unconfirmed.back(), {producer_, next_sequence_++, payload}, &group_);
    }
  }
}

Status RecordAppender::AcknowledgeGroup() {
  if (options_.sync) CAIRN_RETURN_IF_ERROR(storage_->SyncFile());
  group_.clear();
  const MutexLock lock(mu_);
  while (!queue_.empty()) {
    Batch& batch = *queue_.front();
    batch.stored.insert(batch.stored.end(), batch.unconfirmed.begin(), batch.unconfirmed.end());
    batch.unconfirmed.clear();
    if (batch.stored.size() < batch.records.size()) break;
    Finish(batch, Status::Ok());
  }
  return Status::Ok();
}

void RecordAppender::DropGroup() {
  group_.clear();
  const MutexLock lock(mu_);
  for (Batch* batch : queue_) batch->unconfirmed.clear();
}

}  // namespace cairn::client
