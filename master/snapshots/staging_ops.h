// The requests `restore` and `receive`. They store what is wanted, and watch the StagingDriver do it.
//
// Thread-safety: core thread only.
#pragma once

#include <optional>
#include <utility>

#include "master/snapshots/snapshot_op.h"
#include "master/snapshots/staging_driver.h"

namespace cairn::master {

class StagingOp : public SnapshotOp {
 public:
  StagingOp(SnapshotCall call, StagingDriver& driver) : SnapshotOp(std::move(call)), driver_(driver) {}

 protected:
  // Refuses while another session is receiving into the volume.
  Status CheckIdle(const proto::StagingRecord& present) const;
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
  using StagingOp::StagingOp;

 private:
  Progress Run() override;
  Progress Begin(proto::StagingRecord present);
  Result<proto::StagingRecord> NewStaging() const;
  Status CheckUnchanged(proto::StagingRecord staging) const;
  Progress Stage(const proto::StagingRecord& staging);
  Progress Abort(const proto::StagingRecord& staging);

  proto::SnapshotReply reply_;
};

}  // namespace cairn::master
