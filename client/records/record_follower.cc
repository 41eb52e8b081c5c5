#include "client/records/record_follower.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "client/interrupt.h"
#include "common/backoff.h"
#include "common/queue_attributes.h"

namespace cairn::client {
namespace {

constexpr size_t kRecordWindowBytes = 4 << 20;
static_assert(kRecordWindowBytes >= RecordFrameBytes(kMaxRecordBytes));
constexpr size_t kRememberedProducers = 4096;
constexpr Backoff<int64_t> kRecordPollMs{1, 16};

}  // namespace

RecordFollower::RecordFollower(std::unique_ptr<RecordStorage> storage, std::string path, uint64_t offset)
    : storage_(std::move(storage)), path_(std::move(path)), offset_(offset) {}

Status RecordFollower::Start() {
  for (const uint64_t asked = offset_;; offset_ = asked) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t start, storage_->FirstOffset());
    if (asked == kRecordsStart) offset_ = start;
    if (offset_ < start) return OffsetIsTrimmed(offset_, start).WithContext(path_);
    const auto check = [&](const RecordFileState& file) { return CheckStart(file, start); };
    const Status status = Explain(storage_->Step(LeaseFor::kReading, start, check));
    if (status.code() != StatusCode::kTrimmed || asked != kRecordsStart) return status.WithContext(path_);
  }
}

Status RecordFollower::Explain(const Status& status) {
  const StatusCode code = status.code();
  if (code != StatusCode::kStaleHandle && code != StatusCode::kCorrupt &&
      code != StatusCode::kInvalidArgument)
    return status;
  const Result<uint64_t> start = storage_->FirstOffset();
  if (IsPassingTrouble(start.status()) || start.code() == StatusCode::kInterrupted) return start.status();
  return start.ok() && offset_ < *start ? OffsetIsTrimmed(offset_, *start) : status;
}

Status RecordFollower::CheckStart(const RecordFileState& file, uint64_t start) {
  size_at_start_ = file.size;
  if (offset_ == kRecordsEnd) {
    CAIRN_ASSIGN_OR_RETURN(const RecordsEnd end, FindRecordsEnd(*storage_, file.size));
    offset_ = end.offset;
  }
  if (offset_ >= kEndMarkBytes && offset_ <= file.size) {
    CAIRN_ASSIGN_OR_RETURN(last_mark_, storage_->Read(offset_ - kEndMarkBytes, kEndMarkBytes));
    if (StartsWithEndMark(offset_ - kEndMarkBytes, last_mark_)) return Status::Ok();
    // The first record after damage has no mark before it.
    CAIRN_ASSIGN_OR_RETURN(const std::string head, storage_->Read(offset_, kRecordHeadBytes));
    if (StartsWithRecordHead(offset_, head)) return Status::Ok();
  }
  if (start == 0) CAIRN_RETURN_IF_ERROR(CheckIsRecordFile(*storage_));
  if (offset_ == 0) return Status::Ok();
  if (offset_ > file.size) {
    return {StatusCode::kInvalidArgument,
            fmt::format("offset {} is beyond the end at {}; the file may have been truncated or replaced",
                        offset_, file.size)};
  }
  return {StatusCode::kInvalidArgument,
          fmt::format("offset {} is not a record boundary; use {}, or the offset or next_offset of a record",
                      offset_, start)};
}

Result<std::optional<Record>> RecordFollower::Next(int64_t timeout_ms) {
  using std::chrono::milliseconds;
  const auto began = std::chrono::steady_clock::now();
  for (int64_t pause_ms = kRecordPollMs.first;; pause_ms = kRecordPollMs.Next(pause_ms)) {
    Result<std::optional<Record>> next = Poll();
    if (next.ok() && next->has_value()) return next;
    if (!next.ok()) next = Explain(next.status());
    if (at_seal_ && timeout_ms != 0)
      return Status(StatusCode::kSealed, path_ + ": it is sealed, and all records were read");
    const auto waited = std::chrono::duration_cast<milliseconds>(std::chrono::steady_clock::now() - began);
    const int64_t left_ms = timeout_ms < 0 ? pause_ms : timeout_ms - waited.count();
    if (!next.ok() && (left_ms <= 0 || !IsPassingTrouble(next.status())))
      return next.status().WithContext(path_);
    if (left_ms <= 0) return next;
    if (ThreadInterrupted())
      return Status(StatusCode::kInterrupted, "interrupted while waiting for a record");
    std::this_thread::sleep_for(milliseconds(std::min(pause_ms, left_ms)));
  }
}

Result<std::optional<Record>> RecordFollower::Poll() {
  using Kind = RecordFrame::Kind;
  // A fresh window begins at offset_, so it holds the next frame whole unless that is damaged.
  for (bool fresh = false;;) {
    const RecordFrame frame = DecodeRecordFrame(offset_, unread_);
    at_seal_ = frame.kind == Kind::kSeal;
    if (at_seal_) return std::optional<Record>();
    if (frame.kind == Kind::kIncomplete || frame.kind == Kind::kDamaged) {
      if (fresh && unread_.empty()) return std::optional<Record>();
      if (fresh) return DescribeDamage();
      const auto fetch = [this](const RecordFileState& file) { return Fetch(file); };
      CAIRN_RETURN_IF_ERROR(storage_->Step(LeaseFor::kReading, offset_, fetch));
      CAIRN_RETURN_IF_ERROR(storage_->Pace(unread_.size(), 0));
      fresh = true;
      continue;
    }
    fresh = false;
    last_mark_ = unread_.substr(frame.length - kEndMarkBytes, kEndMarkBytes);
    unread_.remove_prefix(frame.length);
    offset_ += frame.length;
    if (frame.kind == Kind::kPadding || IsDuplicate(frame.content)) continue;
    return std::optional(Record{.offset = offset_ - frame.length,
                                .next_offset = offset_,
                                .bytes = std::string(frame.content.payload),
                                .producer = frame.content.producer,
                                .sequence = frame.content.sequence});
  }
}

Status RecordFollower::Fetch(const RecordFileState& file) {
  unread_ = {};
  if (file.size < offset_) {
    return {StatusCode::kStaleHandle,
            fmt::format("the file was truncated to {} bytes after {} were read; open it again", file.size,
                        offset_)};
  }
  if (file.size == offset_) {
    if (file.removed) return {StatusCode::kStaleHandle, "the file was removed or replaced; open it again"};
    if (file.lease == fetched_.lease) return Status::Ok();
  }
  const size_t length = std::min<uint64_t>(file.size - offset_, kRecordWindowBytes);
  CAIRN_ASSIGN_OR_RETURN(window_, storage_->Read(offset_ - last_mark_.size(), last_mark_.size() + length));
  if (!window_.starts_with(last_mark_)) {
    return {StatusCode::kStaleHandle,
            fmt::format("the file was truncated or overwritten before offset {}; open it again", offset_)};
  }
  unread_ = std::string_view(window_).substr(last_mark_.size());
  fetched_ = file;
  return Status::Ok();
}

// RecordAppender stores no duplicates, but the format lets a writer resend without looking.
bool RecordFollower::IsDuplicate(const RecordContent& content) {
  if (last_sequence_.size() > kRememberedProducers) last_sequence_.clear();
  const auto [known, first] = last_sequence_.try_emplace(content.producer, content.sequence);
  if (!first && content.sequence <= known->second) return true;
  known->second = content.sequence;
  return false;
}

Status RecordFollower::DescribeDamage() const {
  size_t skip = kEndMarkBytes;
  while (skip < unread_.size() && !StartsWithRecordHead(offset_ + skip, unread_.substr(skip)))
    skip += kEndMarkBytes;
  std::string advice;
  if (skip < unread_.size()) {
    advice = fmt::format("to skip the damage, read from offset {}", offset_ + skip);
  } else if (offset_ + unread_.size() == fetched_.size) {
    advice = fmt::format("no record follows; to append again, truncate the file to {} bytes", offset_);
  } else {
    advice = fmt::format("no record begins in the next {} bytes", unread_.size());
  }
  return {StatusCode::kCorrupt,
          fmt::format("damaged or incomplete record at offset {}; {}", offset_, advice)};
}

}  // namespace cairn::client
