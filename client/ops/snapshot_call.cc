#include "client/ops/snapshot_call.h"

#include <utility>

#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::client {

Status SendSnapshotRequest(MasterCalls& master, const Caller& caller, const proto::SnapshotRequest& request,
                           proto::SnapshotReply* reply) {
  proto::Request envelope;
  envelope.set_snapshot(request.SerializeAsString());
  const Result<proto::Reply> answer = master.CallAs(caller, std::move(envelope));
  if (answer.status().cause() == Cause::kUnknownRequest) {
    return {StatusCode::kNotSupported,
            "this master has no snapshots or clones: upgrade it, then run `cairn feature-level raise`"};
  }
  CAIRN_RETURN_IF_ERROR(answer.status());
  if (reply->ParseFromString(answer->snapshot())) return Status::Ok();
  return {StatusCode::kMalformed, "the master's reply about snapshots cannot be decoded"};
}

}  // namespace cairn::client
