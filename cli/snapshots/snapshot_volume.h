// The volume that a snapshot command works on.
//
//   Sessions sessions(context, Sessions::Acting::kWithToken);
//   CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, argument));
//
// Thread-safety: as the client.
#pragma once

#include <string>

#include "cli/files/location.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::cli {

inline constexpr const char* kSnapshotVolumeHelp = "A volume's root, in the cluster or on a mount of it";

struct SnapshotVolume {
  // One request; fills in the root.
  Result<proto::SnapshotReply> Call(proto::SnapshotRequest request) const;
  // Repeats it while it is unfinished, and shows the progress. kInterrupted after Ctrl-C.
  Result<proto::SnapshotReply> Complete(const Context& context, const proto::SnapshotRequest& request) const;
  // Without sizes.
  Result<proto::SnapshotList> List() const;
  // kNotFound, with a message for people.
  Result<proto::SnapshotInfo> Find(const std::string& name) const;

  client::Client* client = nullptr;
  client::Caller caller;
  InodeId root;
  Location location;
};

// Tells an administrator that a snapshot of "/" is not one of the whole cluster.
void NoteVolumesLeftOut(const Context& context, const Location& location, InodeId root);

// Only resolves the path. The master refuses the first request if that is no volume's root.
Result<SnapshotVolume> OpenSnapshotVolume(const Context& context, Sessions& sessions,
                                          const std::string& argument);

}  // namespace cairn::cli
