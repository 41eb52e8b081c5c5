#include "client/records/record_storage.h"

#include "client/records/record_format.h"

namespace cairn::client {

Status CheckIsRecordFile(RecordStorage& storage) {
  CAIRN_ASSIGN_OR_RETURN(const std::string first, storage.Read(0, kRecordMagic.size()));
  if (first.empty() || first == kRecordMagic) return Status::Ok();
  return {StatusCode::kInvalidArgument,
          "not a record file, or its first bytes are damaged; records need a new or empty file"};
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
