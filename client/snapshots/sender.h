// Turns the difference between two snapshots into stream records.
//
// Thread-safety: calls the sink on the calling thread, whose InterruptScope ends the work.
#pragma once

#include <string>
#include <vector>

#include "client/snapshots/stream_sink.h"
#include "client/snapshots/volume_session.h"

namespace cairn::client {

struct SendPlan {
  proto::SnapshotRecord snapshot;
  proto::SnapshotRecord base;  // id 0: a full stream
  // Other guids that the receiver's copy of the base may have. It differs from `base` only where that was
  // altered, and in `resend`.
  std::vector<std::string> other_base_guids;
  std::vector<proto::FileRange> resend;
};

proto::StreamHeader HeaderOf(const SendPlan& plan);

// `position`: empty, or from StreamSink::Reached. One of another plan or cluster counts as empty.
// `unreadable_key`, if given, gets the InodeImage.key of a file whose content could not be read.
Status SendSnapshot(const VolumeSession& source, const SendPlan& plan, const std::string& position,
                    StreamSink& sink, std::string* unreadable_key = nullptr);

}  // namespace cairn::client
