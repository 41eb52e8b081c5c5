#include "client/snapshots/volume_session.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "client/interrupt.h"

namespace cairn::client {

Result<proto::SnapshotReply> VolumeSession::Complete(proto::SnapshotRequest request) const {
  constexpr int kLongestPauseMs = 100;
  request.set_root(root.value());
  for (int pause_ms = 1;; pause_ms = std::min(pause_ms + 1, kLongestPauseMs)) {
    if (ThreadInterrupted()) return Status(StatusCode::kInterrupted, "interrupted");
    proto::SnapshotReply reply;
    CAIRN_RETURN_IF_ERROR(client->SnapshotCall(caller, request, &reply));
    if (!reply.unfinished()) return reply;
    if (waiting) waiting(reply.progress());
    std::this_thread::sleep_for(std::chrono::milliseconds(pause_ms));
  }
}

Result<bool> VolumeSession::Changed(uint64_t from, uint64_t to) const {
  proto::SnapshotRequest request;
  request.mutable_changes()->set_from(from);
  request.mutable_changes()->set_to(to);
  while (true) {
    CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply reply, Complete(request));
    const proto::ChangesResult& page = reply.changes();
    if (page.end() || !page.changes().empty()) return !page.changes().empty();
    request.mutable_changes()->set_cursor(page.cursor());
  }
}

}  // namespace cairn::client
