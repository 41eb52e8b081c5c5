#include "cli/snapshots/snapshot_volume.h"

#include <utility>

#include "cli/admin/admin_client.h"
#include "cli/admin/progress_lines.h"
#include "cli/admin/target.h"
#include "common/escape.h"
#include "common/terminal.h"

namespace cairn::cli {

Result<proto::SnapshotReply> SnapshotVolume::Call(proto::SnapshotRequest request) const {
  request.set_root(root.value());
  proto::SnapshotReply reply;
  if (const Status status = client->SnapshotCall(caller, request, &reply); !status.ok())
    return status.WithContext(location.path);
  return reply;
}

Result<proto::SnapshotReply> SnapshotVolume::Complete(const Context& context,
                                                      const proto::SnapshotRequest& request) const {
  ProgressLines progress(context);
  while (true) {
    Result<proto::SnapshotReply> reply = Call(request);
    if (!reply.ok() || !reply->unfinished()) return reply;
    CAIRN_RETURN_IF_ERROR(progress.Tell(EscapeLine(reply->progress())));
  }
}

Result<proto::SnapshotList> SnapshotVolume::List() const {
  proto::SnapshotRequest request;
  request.mutable_list();
  CAIRN_ASSIGN_OR_RETURN(proto::SnapshotReply reply, Call(request));
  return std::move(*reply.mutable_list());
}

Result<proto::SnapshotInfo> SnapshotVolume::Find(const std::string& name) const {
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotList list, List());
  for (const proto::SnapshotInfo& snapshot : list.snapshots()) {
    if (snapshot.record().name() == name) return snapshot;
  }
  return Status(StatusCode::kNotFound,
                location.path + " has no snapshot '" + EscapeLine(name) + "'; see `cairn snapshot list`");
}

void NoteVolumesLeftOut(const Context& context, const Location& location, InodeId root) {
  if (root != kRootInode) return;
  const auto masters = MastersOf(context, location);
  if (!masters.ok()) return;
  const auto listed = AdminClient(context, *masters).Volumes(proto::VolumesRequest());
  if (!listed.ok() || listed->volumes().empty()) return;
  PrintMessage(*context.err, "cairn",
               "note: a snapshot of / leaves out the other volumes, such as /" + listed->volumes(0).name() +
                   "; see `cairn volume list`");
}

Result<SnapshotVolume> OpenSnapshotVolume(const Context& context, Sessions& sessions,
                                          const std::string& argument) {
  SnapshotVolume volume;
  CAIRN_ASSIGN_OR_RETURN(volume.location, ParseChosenTarget(context, sessions, argument));
  CAIRN_ASSIGN_OR_RETURN(volume.client, sessions.Get(volume.location));
  const Result<client::Entry> entry = ResolveTarget(sessions, volume.location);
  if (!entry.ok()) return AtPath(entry.status(), volume.location.path);
  volume.root = entry->attr.inode;
  volume.caller = CurrentCaller();
  return volume;
}

}  // namespace cairn::cli
