// Exit codes of `cairn`: those of all binaries (common/daemon.h) and its own. Scripts rely on them: do
// not change the values.
#pragma once

#include "common/daemon.h"
#include "common/status.h"

namespace cairn::cli {

inline constexpr int kExitMismatch = 6;       // --verify or fsck found a difference or a defect
inline constexpr int kExitConflict = 7;       // a precondition does not hold; nothing has changed
inline constexpr int kExitUnknownOutcome = 8;  // a transaction may have been committed
inline constexpr int kExitCursorExpired = 9;  // the change feed cannot go on from the cursor, or a record file from the offset
inline constexpr int kExitSealed = 10;        // the record file takes no more records
inline constexpr int kExitInterrupted = 130;  // Ctrl-C; no partial file is left under a final name

inline int ExitCodeOf(const Status& status) {
  switch (status.code()) {
    case StatusCode::kOk:
      return kExitOk;
    case StatusCode::kUnavailable:
    case StatusCode::kTimeout:
    case StatusCode::kNoQuorum:
      return kExitUnavailable;
    case StatusCode::kWrongCluster:
    case StatusCode::kVersionMismatch:
      return kExitIdentity;
    case StatusCode::kBusy:
      return kExitInUse;
    case StatusCode::kConflict:
      return kExitConflict;
    case StatusCode::kSealed:
      return kExitSealed;
    case StatusCode::kTrimmed:
    case StatusCode::kCursorExpired:
      return kExitCursorExpired;
    case StatusCode::kInterrupted:
      return kExitInterrupted;
    default:
      return kExitFailure;
  }
}

}  // namespace cairn::cli
