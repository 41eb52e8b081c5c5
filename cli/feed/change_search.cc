#include "cli/feed/change_search.h"

#include <algorithm>
#include <filesystem>
#include <utility>
#include <vector>

#include "cli/files/location.h"

namespace cairn::cli {
namespace {

constexpr size_t kMostFollowedMoves = 32;  // each costs the master a pass over the rest of the feed
constexpr size_t kMostRememberedBytes = 64U << 20;
constexpr int kMostSearchRestarts = 10;

bool FeedPathIsWithin(const std::string& path, const std::string& top) {
  return top == "/" || path == top || (path.starts_with(top) && path[top.size()] == '/');
}

size_t RememberedBytes(const std::string& path) { return sizeof(client::Change) + path.size(); }

client::Change RemovalByRename(client::Change file, const client::Change& rename) {
  file.kind = client::ChangeKind::kRemoved;
  file.path = rename.path;
  file.time = rename.time;
  file.cursor = rename.cursor;
  file.actor = rename.actor;
  return file;
}

}  // namespace

ChangeSearch::ChangeSearch(Options options) : options_(std::move(options)) {
  places_.push_back({WithoutTrailingSlashes(std::filesystem::path(options_.path).lexically_normal().string()),
                     options_.since});
}

Status ChangeSearch::ReadAhead(Place& place) {
  const bool searched = &place == &places_.front();
  while (!place.next && !(place.watcher && place.watcher->caught_up())) {
    if (!place.watcher) {
      CAIRN_ASSIGN_OR_RETURN(place.watcher,
                             options_.open(searched ? options_.path : place.path, place.since));
    }
    auto next = place.watcher->Next(/*timeout_ms=*/100);
    // A full feed drops its oldest changes all the time.
    if (searched && next.code() == StatusCode::kCursorExpired && ++restarts_ < kMostSearchRestarts) {
      place.watcher.reset();
      files_.clear();
      files_bytes_ = 0;
      continue;
    }
    CAIRN_RETURN_IF_ERROR(next.status());
    place.next = *std::move(next);
  }
  return Status::Ok();
}

Result<std::optional<FoundChange>> ChangeSearch::Next() {
  std::optional<FoundChange> found;
  for (auto place = places_.begin(); place != places_.end();) {
    if (const Status read = ReadAhead(*place); !read.ok()) {
      const bool unreadable = LeadsNowhere(read.code()) || read.code() == StatusCode::kCursorExpired;
      if (place == places_.begin() || !unreadable) return read;
      ++moves_not_followed_;
      ForgetTree(place->path);
      place = places_.erase(place);
      continue;
    }
    // Cursors sort like their positions.
    if (const auto& next = place->next; next && (!found || next->cursor < found->change.cursor))
      found = FoundChange{*next, place != places_.begin(), std::nullopt};
    ++place;
  }
  if (!found) return found;
  const client::Change& change = found->change;
  for (Place& place : places_) {
    if (place.next && place.next->cursor == change.cursor) place.next.reset();
  }
  if (!options_.traces_removals) return found;
  if (change.kind == client::ChangeKind::kRenamed && Covers(change.path)) {
    if (const auto file = files_.find(change.path); file != files_.end()) {
      found->replaced = RemovalByRename(file->second, change);
    } else {
      found->may_have_replaced = change.type != client::FileType::kDirectory;
    }
  }
  FollowMove(change);
  Remember(change);
  return found;
}

bool ChangeSearch::Covers(const std::string& path) const {
  return std::ranges::any_of(places_, [&](const Place& place) { return FeedPathIsWithin(path, place.path); });
}

void ChangeSearch::FollowMove(const client::Change& change) {
  if (change.kind == client::ChangeKind::kModified || change.kind == client::ChangeKind::kAttributes) return;
  const bool renamed = change.kind == client::ChangeKind::kRenamed;
  std::vector<std::string> destinations;
  if (renamed && change.type == client::FileType::kDirectory) {
    for (const Place& place : places_) {
      if (FeedPathIsWithin(place.path, change.old_path)) {
        destinations.push_back(change.path + place.path.substr(change.old_path.size()));
      } else if (FeedPathIsWithin(change.old_path, place.path)) {
        destinations.push_back(change.path);
      }
    }
  }
  // Whatever has such a name from now on is not what was moved there.
  places_.remove_if([&](const Place& place) {
    return &place != &places_.front() && (FeedPathIsWithin(place.path, change.path) ||
                                          (renamed && FeedPathIsWithin(place.path, change.old_path)));
  });
  for (const std::string& destination : destinations) {
    if (Covers(destination)) continue;
    if (moves_followed_ == kMostFollowedMoves) {
      ++moves_not_followed_;
    } else {
      ++moves_followed_;
      places_.push_back({destination, change.cursor});
    }
  }
}

void ChangeSearch::Remember(const client::Change& change) {
  const bool in_place =
      change.kind == client::ChangeKind::kModified || change.kind == client::ChangeKind::kAttributes;
  if (!in_place || change.rescan) ForgetTree(change.path);
  if (change.kind == client::ChangeKind::kRenamed) {
    for (const auto& [path, file] : ForgetTree(change.old_path))
      RememberFile(change.path + path.substr(change.old_path.size()), file);
  }
  if (change.kind != client::ChangeKind::kRemoved && !change.rescan) RememberFile(change.path, change);
}

void ChangeSearch::RememberFile(const std::string& path, const client::Change& change) {
  if (!Covers(path)) return;
  if (!files_.contains(path)) {
    if (files_bytes_ >= kMostRememberedBytes) return;
    files_bytes_ += RememberedBytes(path);
  }
  client::Change& file = files_[path];
  file.inode = change.inode;
  file.type = change.type;
  file.size = change.size;
  file.mode = change.mode;
  file.uid = change.uid;
  file.gid = change.gid;
}

std::map<std::string, client::Change> ChangeSearch::ForgetTree(const std::string& path) {
  std::map<std::string, client::Change> tree;
  tree.insert(files_.extract(path));
  const std::string prefix = JoinPath(path, "");
  for (auto file = files_.lower_bound(prefix); file != files_.end() && file->first.starts_with(prefix);)
    tree.insert(files_.extract(file++));
  for (const auto& file : tree) files_bytes_ -= RememberedBytes(file.first);
  return tree;
}

}  // namespace cairn::cli
