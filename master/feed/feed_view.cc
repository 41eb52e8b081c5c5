#include "master/feed/feed_view.h"

#include <algorithm>
#include <utility>

#include "master/feed/feed_cursor.h"
#include "master/state/feed/feed_log.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr uint64_t kFeedPageEntries = 512;
constexpr size_t kFeedPageBytes = 256u << 10;

bool FeedPathIsBelow(std::string_view path, std::string_view directory) {
  return path.size() > directory.size() && path[directory.size()] == '/' && path.starts_with(directory);
}

}  // namespace

FeedView::FeedView(std::string_view path, proto::Credentials caller)
    : path_(path == "/" ? "" : path), caller_(std::move(caller)) {}

bool FeedView::Sees(std::string_view path, const FeedGuards& guards) const {
  return (path == path_ || FeedPathIsBelow(path, path_)) && PassesAll(guards);
}

bool FeedView::LeadsHere(std::string_view path, const FeedGuards& guards) const {
  return FeedPathIsBelow(path_, path) && PassesAll(guards);
}

bool FeedView::PassesAll(const FeedGuards& guards) const {
  return std::all_of(guards.begin(), guards.end(),
                     [&](const proto::FeedGuard& guard) { return Passes(guard, guard.path_bytes()); });
}

bool FeedView::Passes(const proto::FeedGuard& guard, size_t path_bytes) const {
  proto::InodeRecord directory;
  directory.set_type(proto::DIRECTORY);
  directory.set_mode(guard.mode());
  directory.set_uid(guard.uid());
  directory.set_gid(guard.gid());
  directory.set_access_acl(guard.access_acl());
  // Two checks, because different entries of an ACL may grant them.
  return CheckMode(directory, caller_, kMayExecute).ok() &&
         (path_bytes < path_.size() || CheckMode(directory, caller_, kMayRead).ok());
}

bool FeedView::NeedsRescan(const proto::FeedEntry& entry) const {
  const proto::FeedChange& change = entry.change();
  if (change.kind() == proto::FeedChange::CREATED || change.kind() == proto::FeedChange::RENAMED)
    return entry.has_entries();
  const size_t path_bytes = change.path().size();
  return change.rescan() ||
         (entry.has_before() && Passes(entry.before(), path_bytes) != Passes(entry.after(), path_bytes));
}

std::optional<proto::FeedChange> FeedView::Show(const proto::FeedEntry& entry) const {
  const bool renamed = entry.change().kind() == proto::FeedChange::RENAMED;
  const bool sees_new = Sees(entry.change().path(), entry.guards());
  const bool sees_old = renamed && Sees(entry.change().old_path(), entry.old_guards());
  if (renamed && as_recorded_ && (sees_new || sees_old || ShowAncestor(entry))) {
    const FeedView everywhere("/", caller_);
    if (everywhere.PassesAll(entry.guards()) && everywhere.PassesAll(entry.old_guards()))
      return entry.change();
  }
  if (!sees_new && !sees_old) return ShowAncestor(entry);
  proto::FeedChange change = entry.change();
  if (sees_new && sees_old) return change;
  if (renamed) change.set_kind(sees_new ? proto::FeedChange::CREATED : proto::FeedChange::REMOVED);
  change.set_path(ShownFeedPath(sees_new ? change.path() : change.old_path()));
  change.clear_old_path();
  change.set_rescan(sees_new && NeedsRescan(entry));
  return change;
}

// The entry does not tell what was at the watched path, or whether anything was.
std::optional<proto::FeedChange> FeedView::ShowAncestor(const proto::FeedEntry& entry) const {
  const proto::FeedChange& stored = entry.change();
  const bool above = LeadsHere(stored.path(), entry.guards());
  const bool went = stored.kind() == proto::FeedChange::RENAMED
                        ? LeadsHere(stored.old_path(), entry.old_guards())
                        : above && stored.kind() == proto::FeedChange::REMOVED;
  if (went ? !entry.has_entries() : !(above && NeedsRescan(entry))) return std::nullopt;
  proto::FeedChange change;
  change.set_kind(went ? proto::FeedChange::REMOVED : proto::FeedChange::ATTRIBUTES);
  change.set_path(path_);
  change.set_type(proto::DIRECTORY);
  change.set_rescan(!went);
  *change.mutable_time() = stored.time();
  if (stored.has_actor()) *change.mutable_actor() = stored.actor();
  return change;
}

Result<proto::FeedReply> FeedView::ReadPage(const MetaReader& reader, const proto::FeedRecord& feed,
                                            std::string_view since) const {
  CAIRN_ASSIGN_OR_RETURN(FeedCursor cursor, FindFeedCursor(reader, feed, since));
  const uint64_t last = std::min(feed.last(), cursor.number + kFeedPageEntries);
  proto::FeedReply page;
  page.set_start_cursor(cursor.Text());
  proto::FeedEntry entry;
  for (size_t bytes = 0; cursor.number < last && bytes < kFeedPageBytes;) {
    const auto stored = reader.Get(Family::kMeta, FeedEntryKey(feed, ++cursor.number));
    if (!stored || !entry.ParseFromString(*stored)) return CursorExpired("a change after it cannot be read");
    cursor.checksum = FeedChecksum(*stored);
    bytes += std::max(stored->size(), path_.size());
    if (auto change = Show(entry)) {
      change->set_cursor(cursor.Text());
      *page.add_changes() = *std::move(change);
    }
  }
  page.set_cursor(cursor.Text());
  page.set_more(cursor.number < feed.last());
  return page;
}

}  // namespace cairn::master
