// The requests `restore` and `receive`. They store what is wanted, and watch the StagingDriver do it.
//
// Thread-safety: core thread only.
#pragma once

#include <optional>
#include <utility>

#include "master/snapshots/snapshot_op.h"
#include "master/snapshots/snapshot_taker.h"
#include "master/snapshots/staging_driver.h"

namespace cairn::master {

struct StagingCaller {
  uint64_t volume = 0;
  SessionId session;  // none for the console
  std::string actor;
};

// Starts the restore, or tells how far it is. Call it until it is done or fails.
Result<TakeProgress> RestoreSnapshot(const SnapshotDeps& deps, StagingDriver& driver,
                                     const StagingCaller& caller,
                                     const proto::RestoreSnapshotRequest& restore);

class StagingOp : public SnapshotOp {
 public:
  StagingOp(SnapshotCall call, StagingDriver& driver) : SnapshotOp(std::move(call)), driver_(driver) {}

 protected:
  StagingCaller caller() const { return {volume(), session, Actor()}; }
  // Discards a staging that is idle, and waits for any other.
  Progress AwaitTurn(const proto::StagingRecord& present);
  Progress AwaitOutcome(const proto::StagingRecord& staging);
  void StoreAsOwn(proto::StagingRecord staging, const std::string& token);

  StagingDriver& driver_;
};

class RestoreSnapshotOp final : public StagingOp {
 public:
  using StagingOp::StagingOp;

 private:
  Progress Run() override;
};

class ReceiveSnapshotOp final : public StagingOp {
 public:
  ReceiveSnapshotOp(SnapshotCall call, StagingDriver& driver, SpaceMeter& meter)
      : StagingOp(std::move(call), driver), meter_(meter) {}

 private:
  Progress Run() override;
  Progress Begin(proto::StagingRecord present);
  Result<proto::StagingRecord> NewStaging() const;
  Status CheckUnchanged(proto::StagingRecord staging) const;
  Progress Stage(const proto::StagingRecord& staging);
  Progress Abort(const proto::StagingRecord& staging);

  SpaceMeter& meter_;
  proto::SnapshotReply reply_;
};

}  // namespace cairn::master
