// A volume as a sender or receiver reaches it.
//
// Thread-safety: as the client.
#pragma once

#include <functional>
#include <string>

#include "client/client.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::client {

// File content is read and written as root. Whoever may send or receive is root or an administrator.
inline const Caller kContentCaller{};

struct VolumeSession {
  // Fills in the root, and repeats the request while it is unfinished. An InterruptScope ends the wait.
  Result<proto::SnapshotReply> Complete(proto::SnapshotRequest request) const;
  // Whether two snapshots differ. `to` 0: the live volume.
  Result<bool> Changed(uint64_t from, uint64_t to) const;

  Client* client = nullptr;
  Caller caller;
  InodeId root;
  // Optional. Told the master's progress after each unfinished reply.
  std::function<void(const std::string&)> waiting;
};

}  // namespace cairn::client
