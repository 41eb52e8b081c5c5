#include "master/state/streams/live_changes.h"

#include "common/escape.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/changes.h"

namespace cairn::master {
namespace {

constexpr size_t kLiveChangesPerPage = 32;

LiveChanges ChangedSinceBase(const MetaReader& live, proto::StagingRecord* staging) {
  const HistorySpan span{.volume = staging->volume(), .from = staging->base()};
  const InodeId after(staging->cursor().empty() ? 0 : keys::NumberAt(staging->cursor(), 0));
  LiveChanges changes{.inodes = ChangedInodes(live, span, after, kLiveChangesPerPage)};
  changes.end = changes.inodes.size() < kLiveChangesPerPage;
  if (!changes.end) staging->set_cursor(keys::Inode(changes.inodes.back()));
  std::erase_if(changes.inodes, [&](InodeId inode) { return !InodeDiffers(live, span, inode); });
  return changes;
}

Result<LiveChanges> AllBelowRoot(const MetaReader& live, proto::StagingRecord* staging) {
  proto::ChangesRequest request;
  request.set_cursor(staging->cursor());
  CAIRN_ASSIGN_OR_RETURN(const proto::ChangesResult page, ListChanges(live, staging->volume(), request));
  staging->set_cursor(page.cursor());
  LiveChanges changes{.end = page.end()};
  for (const proto::InodeChange& change : page.changes()) changes.inodes.emplace_back(change.new_inode());
  std::erase(changes.inodes, RootOfVolume(staging->volume()));
  return changes;
}

}  // namespace

Result<LiveChanges> NextLiveChanges(const MetaReader& live, proto::StagingRecord* staging) {
  Result<LiveChanges> changes =
      staging->base() == 0 ? AllBelowRoot(live, staging) : ChangedSinceBase(live, staging);
  if (!changes.ok() || changes->inodes.empty() || staging->force()) return changes;
  if (staging->base() == 0) {
    return Status(StatusCode::kFailedPrecondition,
                  PathOf(live, RootOfVolume(staging->volume())) +
                      " is not empty, and the stream is a full one: choose another volume, or replace all "
                      "its files with --force");
  }
  return Status(StatusCode::kFailedPrecondition,
                PathOf(live, changes->inodes.front()) + " has changed since the stream's base, snapshot '" +
                    EncodeName(staging->base_name()) +
                    "': `cairn snapshot diff` shows all changes, and --force discards them");
}

}  // namespace cairn::master
