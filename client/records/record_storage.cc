#include "client/records/record_storage.h"

#include <algorithm>

#include "client/records/record_format.h"

namespace cairn::client {

Status CheckIsRecordFile(RecordStorage& storage) {
  CAIRN_ASSIGN_OR_RETURN(const std::string first, storage.Read(0, kEndMarkBytes));
  if (first.empty() || first.starts_with(kRecordMagic) || first == RecordSeal(0)) return Status::Ok();
  if (first == std::string(kEndMarkBytes, '\0'))
    return {
        StatusCode::kInvalidArgument,
        "not a record file, or a trimmed one that is damaged or was copied without `-a`, or one whose first "
        "records were lost unsynced; `cairn record read --from OFFSET` reads what it has"};
  return {StatusCode::kInvalidArgument,
          "not a record file, or its first bytes are damaged; records need a new or empty file"};
}

Result<RecordsEnd> FindRecordsEnd(RecordStorage& storage, uint64_t size) {
  if (size == 0) return RecordsEnd();
  const uint64_t mark_at = size - std::min<uint64_t>(size, kEndMarkBytes);
  CAIRN_ASSIGN_OR_RETURN(const std::string mark, storage.Read(mark_at, kEndMarkBytes));
  if (StartsWithEndMark(mark_at, mark)) return RecordsEnd{size, false};
  if (mark == RecordSeal(mark_at)) return RecordsEnd{mark_at, true};
  CAIRN_RETURN_IF_ERROR(CheckIsRecordFile(storage));
  return Status(
      StatusCode::kCorrupt,
      "its " + std::to_string(size) +
          " bytes do not end with a whole record; `cairn record read` tells where the damage begins");
}

Result<TimeMark> TimeMarkAt(RecordStorage& storage, uint64_t end, const RecordFileState& file) {
  if (end < kEndMarkBytes) return TimeMark();
  CAIRN_ASSIGN_OR_RETURN(const std::string mark, storage.Read(end - kEndMarkBytes, kEndMarkBytes));
  return TimeMark{end, file.modified_seconds, TimeMarkCheck(mark)};
}

Result<uint64_t> SealRecordFile(RecordStorage& storage) {
  RecordsEnd end;
  const auto seal = [&](const RecordFileState& file) -> Status {
    CAIRN_ASSIGN_OR_RETURN(end, FindRecordsEnd(storage, file.size));
    if (!end.sealed) {
      CAIRN_RETURN_IF_ERROR(storage.SyncChunks());  // the seal may begin a chunk
      CAIRN_RETURN_IF_ERROR(storage.Submit(end.offset, RecordSeal(end.offset)));
      CAIRN_RETURN_IF_ERROR(storage.Confirm());
    }
    return storage.SyncFile();
  };
  CAIRN_RETURN_IF_ERROR(storage.Step(LeaseFor::kAppending, 0, seal));
  return end.offset;
}

bool IsPassingTrouble(const Status& status) {
  switch (status.code()) {
    case StatusCode::kUnavailable:
    case StatusCode::kTimeout:
    case StatusCode::kNoQuorum:
    case StatusCode::kStaleReplica:
    case StatusCode::kFenced:
    case StatusCode::kLeaseLost:
    case StatusCode::kSessionUnknown:
    case StatusCode::kMayHaveCommitted:
    case StatusCode::kResourceExhausted:
    case StatusCode::kDamaged:
      return true;
    default:
      return false;
  }
}

}  // namespace cairn::client
