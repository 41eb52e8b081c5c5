#include "client/objects/objects.h"

#include "client/files/master_calls.h"
#include "client/ops/open_ops.h"
#include "client/ops/sync_ops.h"
#include "client/session/session.h"
#include "client/transactions/transaction_client.h"
#include "proto/cairn/objects.pb.h"
#include "proto/cairn/transactions.pb.h"

namespace cairn::client {

Status Objects::Query(const Caller& caller, const proto::ObjectRequest& request, proto::ObjectReply* reply) {
  proto::Request envelope;
  envelope.set_objects(request.SerializeAsString());
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply answer, master_->CallAs(caller, std::move(envelope)));
  if (reply->ParseFromString(answer.objects())) return Status::Ok();
  return {StatusCode::kMalformed, "the master's reply cannot be decoded"};
}

int64_t Objects::NowUnixSeconds() const { return session_->master_clock()->WallNanos() / 1'000'000'000; }

Result<Created> Objects::Stage(const Caller& caller, InodeId directory, Staging staging) {
  return opens_->CreateStaged(caller, directory, staging);
}

Status Objects::Sync(Handle staged) { return syncs_->Fsync(staged, /*data_only=*/true); }

void Objects::Discard(Handle staged) {
  opens_->DropAtClose(staged);
  (void)opens_->Close(staged);  // its content is not wanted
}

Status Objects::Commit(const Caller& caller, const proto::CommitTransaction& commit) {
  proto::TransactionRequest request;
  *request.mutable_commit() = commit;
  request.mutable_commit()->set_objects(true);
  proto::Request envelope;
  envelope.set_transaction(request.SerializeAsString());
  return WithDoubtIfUnanswered(master_->CallAs(caller, std::move(envelope)).status(), *session_);
}

}  // namespace cairn::client
