#include "client/records/queue_steps.h"

#include "client/records/record_files.h"
#include "client/transactions/tree_sync.h"

namespace cairn::client {

// After a power failure, an offset beyond the surviving records would skip those that come next.
Status PrepareQueueStep(Client& client, const Caller& caller, const TransactionStep& step) {
  CAIRN_ASSIGN_OR_RETURN(const auto way, ResolveSteps(client, caller, step.path, /*follow_last=*/true));
  if (step.version.inode && step.version.inode != way.back().entry.attr.inode)
    return {StatusCode::kConflict, "it was replaced; open it again"};
  if (step.offset > INT64_MAX) return {StatusCode::kInvalidArgument, "the offset is beyond the end"};
  CAIRN_RETURN_IF_ERROR(SyncTree(client, caller, way.back().path));
  // If it is trimmed, only the master can tell whether the consumer has moved as well.
  if (step.read_offset != 0) {
    const auto again = client.records()->OpenReader(caller, step.path, step.read_offset);
    if (again.ok() ? (*again)->mark() != step.read_mark : again.code() == StatusCode::kInvalidArgument)
      return {StatusCode::kConflict,
              "the file was truncated or restored after the records were read; read them again"};
    if (again.code() != StatusCode::kTrimmed && (!again.ok() || step.offset == step.read_offset))
      return again.status();
  }
  const Status boundary = client.records()->OpenReader(caller, step.path, step.offset).status();
  return boundary.code() == StatusCode::kTrimmed ? Status::Ok() : boundary;
}

}  // namespace cairn::client
