// What the S3 gateway needs beyond files: queries by path without leases, and puts of any size.
//
//   Stage -> Client::Write -> Sync -> Commit -> Client::Close, or at any point Discard
//
// Thread-safety: any thread.
#pragma once

#include "client/client.h"
#include "client/ops/staging.h"

namespace cairn::proto {
class CommitTransaction;
class ObjectReply;
class ObjectRequest;
}  // namespace cairn::proto

namespace cairn::client {

class MasterCalls;
class OpenOps;
class Session;
class SyncOps;

class Objects {
 public:
  Objects(Session* session, MasterCalls* master, OpenOps* opens, SyncOps* syncs)
      : session_(session), master_(master), opens_(opens), syncs_(syncs) {}

  Status Query(const Caller& caller, const proto::ObjectRequest& request, proto::ObjectReply* reply);
  // By the master's clock, which the times of files follow.
  int64_t NowUnixSeconds() const;

  // A file without a name, under the policy and quotas of `directory`.
  Result<Created> Stage(const Caller& caller, InodeId directory, Staging staging);
  // Brings it to the disks of a write quorum.
  Status Sync(Handle staged);
  // Closes and deletes one that no commit can have published.
  void Discard(Handle staged);

  // kMayHaveCommitted: the outcome is unknown. After any other error nothing has changed.
  Status Commit(const Caller& caller, const proto::CommitTransaction& commit);

 private:
  Session* const session_;
  MasterCalls* const master_;
  OpenOps* const opens_;
  SyncOps* const syncs_;
};

}  // namespace cairn::client
