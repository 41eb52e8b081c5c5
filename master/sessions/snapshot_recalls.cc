#include "master/sessions/snapshot_recalls.h"

#include <algorithm>
#include <vector>

#include "master/sessions/lease_broker.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {

bool RecallSnapshotViews(const MetaReader& meta, const LeaseTable& leases, LeaseBroker& broker,
                         const proto::SnapshotRecord& snapshot, OperationId waiter) {
  std::vector<InodeId> directories{SnapshotsDirectory(snapshot.volume())};
  const auto is_this = [&](const proto::SnapshotRecord& other) { return other.id() == snapshot.id(); };
  // `.snapshots` comes with the first snapshot and goes with the last.
  if (std::ranges::all_of(ShownSnapshots(meta, snapshot.volume()), is_this))
    directories.push_back(RootOfVolume(snapshot.volume()));
  if (!broker.NobodyHolds(directories, waiter)) return false;
  // Not waited for, or a walk through the snapshot could put off its removal for ever. Until its recall
  // arrives, a reader sees the snapshot's true content or an error.
  for (const InodeId page : PagesOf(meta, snapshot.id())) {
    for (const InodeId inode : leases.LeasedInSnapshots(page, InodeId(page.value() + UINT32_MAX)))
      broker.RecallAll(inode);
  }
  return true;
}

}  // namespace cairn::master
