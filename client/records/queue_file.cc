#include "client/records/queue_file.h"

#include <algorithm>

#include "client/records/record_format.h"
#include "common/queue_attributes.h"

namespace cairn::client {

static_assert(kKeptBeforeStartBytes == kEndMarkBytes);

Result<QueueState> QueueFile::Describe() {
  QueueState state;
  CAIRN_ASSIGN_OR_RETURN(state.start, storage_->FirstOffset());
  CAIRN_ASSIGN_OR_RETURN(const auto attributes, client_.ListXattr(caller_, inode()));
  for (const std::string& attribute : attributes) {
    if (!attribute.starts_with(kQueueConsumerPrefix)) continue;
    const std::string name = attribute.substr(kQueueConsumerPrefix.size());
    if (!CheckConsumerName(name).ok()) continue;
    CAIRN_ASSIGN_OR_RETURN(const std::optional<uint64_t> offset, OffsetOf(name));
    if (offset) state.consumers.push_back({name, *offset});
  }
  // The end comes last, so that no offset is beyond it.
  const auto find_end = [&](const RecordFileState& file) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const RecordsEnd end, FindRecordsEnd(*storage_, file.size));
    state.end = end.offset;
    state.sealed = end.sealed;
    CAIRN_ASSIGN_OR_RETURN(newest_, TimeMarkAt(*storage_, end.offset, file));
    return Status::Ok();
  };
  CAIRN_RETURN_IF_ERROR(storage_->Step(LeaseFor::kReading, state.start, find_end));
  for (ConsumerState& consumer : state.consumers)
    consumer.lag_bytes = QueueLagBytes(consumer.offset, state.end);
  return state;
}

Status QueueFile::CheckConsumersAreWithin() {
  CAIRN_ASSIGN_OR_RETURN(const auto attributes, client_.ListXattr(caller_, inode()));
  if (std::ranges::none_of(attributes,
                           [](const std::string& name) { return name.starts_with(kQueueConsumerPrefix); }))
    return Status::Ok();
  const Result<QueueState> state = Describe();
  if (!state.ok())
    return IsPassingTrouble(state.status()) || state.code() == StatusCode::kInterrupted ? state.status()
                                                                                        : Status::Ok();
  for (const ConsumerState& consumer : state->consumers) {
    if (consumer.offset > state->end)
      return {StatusCode::kInvalidArgument,
              path_ + ": consumer " + consumer.name +
                  " is beyond the end and would miss new records; move it with `cairn record consumer set`"};
  }
  return Status::Ok();
}

Result<std::optional<uint64_t>> QueueFile::OffsetOf(const std::string& consumer) {
  return storage_->OffsetIn(ConsumerXattr(consumer));
}

Status QueueFile::ExplainHole(uint64_t offset, const Status& refusal) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t data, FirstData());
  if (data == INT64_MAX) return refusal;
  CAIRN_ASSIGN_OR_RETURN(const std::string bytes, Read(data, kMaxRecordBytes));
  const size_t skip = std::min(bytes.find_first_not_of('\0'), bytes.size()) / kEndMarkBytes * kEndMarkBytes;
  const uint64_t start = data + skip + kEndMarkBytes;
  if (offset >= start || !StartsWithEndMark(data + skip, std::string_view(bytes).substr(skip)))
    return refusal;
  return {StatusCode::kTrimmed,
          path_ + ": " + OffsetIsTrimmed(offset, start).message() +
              ", but the file's attributes lack that trim; run `cairn record trim --force --before " +
              std::to_string(start) + "`"};
}

Result<uint64_t> QueueFile::MoveConsumer(const std::string& name, uint64_t from, uint64_t to) {
  CAIRN_ASSIGN_OR_RETURN(const auto reader, client_.records()->OpenReader(caller_, path_, to));
  const uint64_t offset = reader->offset();
  const Status moved = Commit(
      {.kind = TransactionStep::Kind::kAdvance, .argument = name, .from_offset = from, .offset = offset});
  if (moved.code() == StatusCode::kTrimmed && offset != to)
    return Status(StatusCode::kConflict, moved.message());
  CAIRN_RETURN_IF_ERROR(moved);
  return offset;
}

Result<Trimmed> QueueFile::Trim(const TrimOptions& options, int64_t now_seconds) {
  constexpr uint64_t kLeftOverBytes = 64 << 10;
  CAIRN_ASSIGN_OR_RETURN(const QueueState state, Describe());
  if (newest_.offset != 0) (void)storage_->NoteTime(newest_);  // a later mark covers its records
  Trimmed trimmed;
  CAIRN_ASSIGN_OR_RETURN(trimmed.start, WantedStart(options, state, now_seconds));
  for (const ConsumerState& consumer : state.consumers) {
    const uint64_t needed = std::max(consumer.offset, state.start);
    if (!options.force && needed < trimmed.start) trimmed = {.start = needed, .held_by = consumer.name};
  }
  trimmed.bytes = trimmed.start - state.start;
  // An earlier trim may have ended before it had freed everything.
  CAIRN_ASSIGN_OR_RETURN(const uint64_t data, FirstData());
  if (trimmed.bytes != 0 || data + kLeftOverBytes < trimmed.start)
    CAIRN_RETURN_IF_ERROR(FreeBefore(trimmed.start, options));
  return trimmed;
}

Result<uint64_t> QueueFile::WantedStart(const TrimOptions& options, const QueueState& state,
                                        int64_t now_seconds) {
  uint64_t start = state.start;
  if (options.before && *options.before > start) {
    const auto reader = client_.records()->OpenReader(caller_, path_, *options.before);
    if (reader.code() == StatusCode::kTrimmed)
      return Status(StatusCode::kConflict, reader.status().message());
    CAIRN_RETURN_IF_ERROR(reader.status());
    start = (*reader)->offset();
  }
  if (options.consumed && !state.consumers.empty())
    start = std::max(start, std::ranges::min_element(state.consumers, {}, &ConsumerState::offset)->offset);
  if (options.older_than_seconds && std::cmp_less(*options.older_than_seconds, now_seconds)) {
    CAIRN_ASSIGN_OR_RETURN(
        const uint64_t end,
        EndOfOlder(now_seconds - static_cast<int64_t>(*options.older_than_seconds), state));
    start = std::max(start, end);
  }
  if (options.keep_bytes && state.end > start && state.end - start > *options.keep_bytes)
    return FirstRecordFrom(state.end - *options.keep_bytes, state.end);
  return start;
}

Result<uint64_t> QueueFile::FirstRecordFrom(uint64_t position, uint64_t end) {
  constexpr size_t kSearchedBytes = 256 << 10;
  for (uint64_t at = (position + kEndMarkBytes - 1) / kEndMarkBytes * kEndMarkBytes; at < end;
       at += kSearchedBytes) {
    CAIRN_ASSIGN_OR_RETURN(const std::string bytes, Read(at, kSearchedBytes + kRecordHeadBytes));
    for (size_t skip = 0; skip < bytes.size(); skip += kEndMarkBytes) {
      if (StartsWithRecordHead(at + skip, std::string_view(bytes).substr(skip)))
        return std::min(at + skip, end);
    }
  }
  return end;
}

Result<uint64_t> QueueFile::EndOfOlder(int64_t unix_seconds, const QueueState& state) {
  CAIRN_ASSIGN_OR_RETURN(const std::string stored, storage_->Attribute(kQueueTimesXattr));
  std::vector<TimeMark> marks = ParseTimeMarks(WithTimeMark(stored, newest_));
  // A mark behind a young one comes from a slow clock, or from an mtime that was set back.
  marks.erase(std::ranges::find_if(marks,
                                   [&](const TimeMark& mark) {
                                     return mark.offset > state.start && mark.unix_seconds >= unix_seconds;
                                   }),
              marks.end());
  for (; !marks.empty() && marks.back().offset >= state.start + kEndMarkBytes; marks.pop_back()) {
    const uint64_t mark_at = marks.back().offset - kEndMarkBytes;
    CAIRN_ASSIGN_OR_RETURN(const std::string bytes, Read(mark_at, kEndMarkBytes));
    if (StartsWithEndMark(mark_at, bytes) && TimeMarkCheck(bytes) == marks.back().check)
      return marks.back().offset;
  }
  return state.start;
}

Result<std::string> QueueFile::Read(uint64_t offset, size_t length) {
  std::string bytes(length, '\0');
  CAIRN_ASSIGN_OR_RETURN(const size_t got,
                         client_.Read(storage_->handle(), offset, std::as_writable_bytes(std::span(bytes))));
  bytes.resize(got);
  return bytes;
}

Result<uint64_t> QueueFile::FirstData() {
  CAIRN_ASSIGN_OR_RETURN(const std::optional<uint64_t> data,
                         client_.Seek(storage_->handle(), 0, /*data=*/true));
  return data.value_or(INT64_MAX);
}

Status QueueFile::FreeBefore(uint64_t start, const TrimOptions& options) {
  const uint64_t kept = start - std::min(start, kKeptBeforeStartBytes);
  const uint64_t chunk_begin = kept - kept % storage_->chunk_bytes();
  uint64_t data = 0;
  do {
    CAIRN_RETURN_IF_ERROR(Commit({.kind = TransactionStep::Kind::kTrim,
                                  .from_offset = options.force ? kAnyConsumerOffset : 0,
                                  .offset = start}));
    CAIRN_ASSIGN_OR_RETURN(data, FirstData());
  } while (data < chunk_begin);
  if (data >= kept) return Status::Ok();
  Status punched = client_.Zero(storage_->handle(), data, kept - data, /*keep_size=*/true);
  if (punched.ok()) punched = client_.Flush(storage_->handle());
  // Changing a chunk that a snapshot shares needs room. A later trim deletes it whole.
  if (punched.code() == StatusCode::kNoSpace || punched.code() == StatusCode::kQuotaExceeded)
    return Status::Ok();
  return punched.WithContext("the records are trimmed, but not all of their space is free yet");
}

Status QueueFile::Commit(TransactionStep step) {
  step.path = path_;
  step.version.inode = inode();
  return client_.transactions()->Commit(caller_, {&step, 1}, nullptr).status();
}

}  // namespace cairn::client
