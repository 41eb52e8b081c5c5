#include "cli/files/listings_ahead.h"
#include "cli/files/walk.h"

#include <deque>
#include <map>
#include <utility>
#include <vector>

namespace cairn::cli {
namespace {

using client::DirectoryEntry;
using client::FileType;

// Entries that are kept of one level: a page, and of each level of a deep tree only a few.
constexpr size_t kPage = 1000;
constexpr size_t kDeepPage = 16;
constexpr size_t kDeep = 64;

// A directory that the walk is in.
struct Level {
  InodeId parent;
  std::string name;
  client::Attributes attr;
  size_t path_bytes = 0;  // of the walk's path, up to and with this directory
  std::vector<DirectoryEntry> page;
  size_t next = 0;  // in page
  uint64_t cursor = 0;
  size_t looked_ahead = 0;                     // in page
  std::map<size_t, std::future<void>> listed;  // by position in page
};

// Before the walk enters the level's current entry. Only then, so that a walk of limited depth lists nothing below it.
void ListAhead(ListingsAhead& ahead, Level& level) {
  const auto current = level.listed.extract(level.next - 1);
  level.listed.erase(level.listed.begin(), level.listed.lower_bound(level.next));
  size_t& at = level.looked_ahead;
  for (at = std::max(at, level.next); at < level.page.size() && level.listed.size() < ListingsAhead::kWindow; ++at) {
    if (level.page[at].type == FileType::kDirectory) level.listed[at] = ahead.Start(level.page[at].inode);
  }
  if (current && current.mapped().valid()) current.mapped().wait();
}

// The next entry; nullptr at the end.
Result<DirectoryEntry*> Next(const ClusterPath& where, Level& level, size_t depth, WalkDetail detail) {
  // The walk goes by inode, so it has to make the checks that a path would meet.
  if (level.cursor == 0 && depth > 1) CAIRN_RETURN_IF_ERROR(MaySearch(where, level.parent));
  if (level.next == level.page.size()) {
    CAIRN_ASSIGN_OR_RETURN(level.page, where.client->ReadDirectory(where.caller, level.attr.inode, level.cursor,
                                                                   depth < kDeep ? kPage : kDeepPage, detail != WalkDetail::kNames));
    level.next = level.looked_ahead = 0;
    level.listed.clear();
    if (level.page.empty()) return nullptr;
    if (detail == WalkDetail::kAttributes) CAIRN_RETURN_IF_ERROR(MaySearch(where, level.attr.inode));
    level.cursor = level.page.back().cursor;
  }
  return &level.page[level.next++];
}

// The same with the attributes that `detail` promises. `path` is the level's.
Result<DirectoryEntry*> NextExamined(const ClusterPath& where, Level& level, const std::string& path, size_t depth, WalkDetail detail,
                                     TreeVisitor& visitor) {
  for (;;) {
    CAIRN_ASSIGN_OR_RETURN(DirectoryEntry* const entry, Next(where, level, depth, detail));
    if (entry == nullptr || entry->entry || detail != WalkDetail::kAttributes) return entry;
    const auto found = where.client->GetAttr(where.caller, entry->inode);
    if (found.ok()) {
      entry->entry = *found;
      return entry;
    }
    if (IsGone(found.status())) continue;
    if (EndsWalk(found.status())) return found.status().WithContext(entry->name);
    CAIRN_RETURN_IF_ERROR(
        visitor.Unexamined({JoinPath(path, entry->name), entry->name, KnownAttributes(*entry), level.attr.inode, depth}, found.status()));
  }
}

}  // namespace

bool EndsWalk(const Status& failure) {
  const int exit_code = ExitCodeOf(failure);
  return exit_code == kExitUnavailable || exit_code == kExitInterrupted || exit_code == kExitIdentity;
}

Status WalkTree(const ClusterPath& where, InodeId parent, const std::string& name, const client::Attributes& attr,
                TreeVisitor& visitor, WalkDetail detail) {
  std::string path = where.path;
  const auto enter = [&](const Visited& at) -> Result<bool> {
    if (Interrupted()) return Status(StatusCode::kInterrupted, "interrupted");
    CAIRN_ASSIGN_OR_RETURN(const bool down, visitor.Enter(at));
    return down && at.attr.type == FileType::kDirectory;
  };
  CAIRN_ASSIGN_OR_RETURN(const bool down, enter({path, name, attr, parent, 0}));
  if (!down) return Status::Ok();
  ListingsAhead ahead(where, detail != WalkDetail::kNames);
  std::deque<Level> levels;
  levels.push_back({.parent = parent, .name = name, .attr = attr, .path_bytes = path.size()});
  while (!levels.empty()) {
    Level& level = levels.back();
    path.resize(level.path_bytes);
    const auto next = NextExamined(where, level, path, levels.size(), detail, visitor);
    if (!next.ok() || *next == nullptr) {
      if (next.code() == StatusCode::kInterrupted) return next.status();
      CAIRN_RETURN_IF_ERROR(
          visitor.Leave({path, level.name, level.attr, level.parent, levels.size() - 1}, next.status()));
      levels.pop_back();
      continue;
    }
    DirectoryEntry& entry = **next;
    const client::Attributes known = KnownAttributes(entry);
    path = JoinPath(path, entry.name);
    CAIRN_ASSIGN_OR_RETURN(const bool into,
                           enter({path, entry.name, known, level.attr.inode, levels.size()}));
    if (!into) continue;
    if (levels.size() < kDeep) ListAhead(ahead, level);
    // Not its page, which others of it may still be in: the entry itself is used up.
    Level below{.parent = level.attr.inode, .name = std::move(entry.name), .attr = known, .path_bytes = path.size()};
    levels.push_back(std::move(below));
  }
  return Status::Ok();
}

Status RemoveEntry(const ClusterPath& where, const Visited& at) {
  client::ParentAndName place{at.parent, at.name};
  if (at.depth == 0) {
    CAIRN_ASSIGN_OR_RETURN(place, where.Parent());
  }
  return at.attr.type == FileType::kDirectory ? where.client->Rmdir(where.caller, place.parent, place.name)
                                              : where.client->Unlink(where.caller, place.parent, place.name);
}

}  // namespace cairn::cli
