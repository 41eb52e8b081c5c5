#include "master/state/streams/live_changes.h"

#include "common/escape.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/changes.h"
#include "master/state/streams/inode_comparer.h"

namespace cairn::master {
namespace {

constexpr size_t kLiveChangesPerPage = 32;
constexpr size_t kLiveReadsPerPage = 1024;

LiveChanges ChangedSinceBase(const MetaReader& live, proto::StagingRecord* staging) {
  const HistorySpan span{.volume = staging->volume(), .from = staging->base()};
  proto::ChangesRequest request;
  request.set_from(span.from);
  InodeComparer comparer(live, span.volume, request);
  const ComparisonCursor start(staging->cursor());
  const std::vector<InodeId> candidates = ChangedInodes(live, span, start.after, kLiveChangesPerPage);
  LiveChanges changes;
  for (const InodeId inode : candidates) {
    const auto [change, next_slot] = comparer.Compare(inode, start.FirstSlotOf(inode));
    staging->set_cursor(ComparisonCursor::Text(inode, next_slot));
    if (change) changes.inodes.push_back(inode);
    if (next_slot != 0 || comparer.reads() >= kLiveReadsPerPage) return changes;
  }
  changes.end = candidates.size() < kLiveChangesPerPage;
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
