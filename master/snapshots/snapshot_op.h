// The base of the operations that answer a SnapshotRequest. It checks the feature level and finds the volume.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <string>

#include "master/requests/request_op.h"
#include "master/snapshots/snapshot_deps.h"
#include "master/snapshots/space_meter.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::master {

struct SnapshotCall {
  const SnapshotDeps& deps;
  const RequestOp::Deps& base;
  SessionId session;
  proto::Request envelope;
  proto::SnapshotRequest request;
};

class SnapshotOp : public RequestOp {
 public:
  explicit SnapshotOp(SnapshotCall call);

 protected:
  // One evaluation from the start. Ends with an answer, Fail, or Progress::kWaiting.
  virtual Progress Run() = 0;

  Progress Answer(const proto::SnapshotReply& reply = {});
  // Answers once all that was written so far is on disk. Run is not called again.
  Progress AnswerWhenDurable(proto::SnapshotReply reply = {});
  // Runs again every few milliseconds, and after half a second answers `unfinished`.
  Progress Unfinished(const std::string& progress);

  // The id of the volume that call_.root() names; 0 for the root volume, and for a clone.
  uint64_t volume() const { return volume_; }
  // Who asks, for EventAbout::by.
  std::string Actor() const;
  SpaceMeter::Asker asker() const;

  const SnapshotDeps& deps_;
  const proto::SnapshotRequest call_;

 private:
  Progress Try() final;
  Status FindVolume();

  uint64_t volume_ = 0;
  const int64_t began_ns_;
  int64_t wake_ns_ = 0;
  proto::SnapshotReply held_reply_;
  uint64_t held_until_index_ = 0;
};

// "/" or "/NAME", for messages.
std::string VolumePathOf(const MetaReader& meta, uint64_t volume);

}  // namespace cairn::master
