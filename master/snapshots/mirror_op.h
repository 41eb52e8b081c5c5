// The request `mirror`. The master moves no data for a mirror: it records who feeds a volume, keeps others
// out, and switches the volume between writable and read-only.
//
// Thread-safety: core thread only.
#pragma once

#include <optional>
#include <string>

#include "master/snapshots/staging_ops.h"

namespace cairn::master {

class MirrorOp final : public StagingOp {
 public:
  using StagingOp::StagingOp;

 private:
  using End = proto::MirrorRecord::End;

  Progress Run() override;
  Progress OpenTarget();
  Progress Promote();
  Progress Demote();
  Status CheckTarget() const;
  Status OpenEnd(bool incoming);
  void Report();
  Status Hold();
  Status Forget();

  // nullopt once the volume is as wanted.
  std::optional<Progress> AwaitReadOnly(bool wanted);
  Progress Conclude(const Status& outcome);
  void Store();
  End* FindEnd();
  bool IsConnectedOther(uint64_t other) const;
  std::string Path() const { return VolumePathOf(deps_.meta, volume()); }
  const proto::MirrorLink& link() const { return call_.mirror().link(); }

  proto::MirrorRecord record_;  // loaded by each Run
};

}  // namespace cairn::master
