#include "cli/mirror/tree_comparison.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "cli/files/location.h"
#include "cli/files/walk.h"
#include "client/interrupt.h"
#include "client/snapshots/parallel.h"
#include "client/snapshots/volume_session.h"

namespace cairn::cli {
namespace {

using client::kContentCaller;

constexpr size_t kComparedPerPage = 128;
constexpr uint64_t kComparedWindowBytes = 1 << 20;

struct ComparedEntry {
  std::string name;
  InodeId source;
  InodeId target;
  std::string difference;  // empty: none
  bool both_directories = false;
  Status failure;
};

class ComparedFile {
 public:
  explicit ComparedFile(client::Client& client) : client_(client) {}
  ~ComparedFile() {
    if (handle_ != client::Handle::kNone) (void)client_.Close(handle_);  // nothing was written
  }
  ComparedFile(const ComparedFile&) = delete;
  ComparedFile& operator=(const ComparedFile&) = delete;

  Status Open(InodeId inode) {
    CAIRN_ASSIGN_OR_RETURN(handle_, client_.Open(kContentCaller, inode, {.no_atime = true}));
    return Status::Ok();
  }
  Result<std::string> Read(uint64_t offset, uint64_t length) {
    std::string bytes(length, '\0');
    CAIRN_ASSIGN_OR_RETURN(const size_t got,
                           client_.Read(handle_, offset, std::as_writable_bytes(std::span(bytes))));
    bytes.resize(got);
    return bytes;
  }
  Result<std::optional<uint64_t>> NextData(uint64_t offset) {
    return client_.Seek(handle_, offset, /*data=*/true);
  }

 private:
  client::Client& client_;
  client::Handle handle_ = client::Handle::kNone;
};

Result<std::string> ContentDifference(const TreeComparison& trees, const ComparedEntry& entry,
                                      uint64_t size) {
  ComparedFile source(trees.source);
  ComparedFile target(trees.target);
  CAIRN_RETURN_IF_ERROR(source.Open(entry.source));
  CAIRN_RETURN_IF_ERROR(target.Open(entry.target));
  for (uint64_t at = 0; at < size;) {
    if (client::ThreadInterrupted()) return Status(StatusCode::kInterrupted, "interrupted");
    const uint64_t length = std::min(size - at, kComparedWindowBytes);
    trees.throttle.Wait(length);
    CAIRN_ASSIGN_OR_RETURN(const std::string one, source.Read(at, length));
    CAIRN_ASSIGN_OR_RETURN(const std::string other, target.Read(at, length));
    if (one != other)
      return "content differs at byte " +
             std::to_string(at + static_cast<uint64_t>(std::ranges::mismatch(one, other).in1 - one.begin()));
    trees.progress.AddBytes(length);
    at += length;
    // Seeking costs a round trip, so it waits for a sign of a hole.
    if (at == size || !one.ends_with('\0')) continue;
    CAIRN_ASSIGN_OR_RETURN(const auto in_source, source.NextData(at));
    CAIRN_ASSIGN_OR_RETURN(const auto in_target, target.NextData(at));
    at = std::min(in_source.value_or(size), in_target.value_or(size));
  }
  return std::string();
}

Result<std::map<std::string, std::string>> ComparedXattrs(client::Client& client, InodeId inode) {
  std::map<std::string, std::string> values;
  CAIRN_ASSIGN_OR_RETURN(const auto names, client.ListXattr(kContentCaller, inode));
  for (const std::string& name : names) {
    CAIRN_ASSIGN_OR_RETURN(values[name], client.GetXattr(kContentCaller, inode, name));
  }
  return values;
}

std::string AttributeDifference(const client::Attributes& one, const client::Attributes& other) {
  if (one.type != other.type || one.rdev != other.rdev) return "type differs";
  if (one.type != client::FileType::kDirectory) {
    if (one.size != other.size) return "size differs";
    if (one.nlink != other.nlink) return "link count differs";
  }
  if (one.mode != other.mode) return "mode differs";
  if (one.uid != other.uid || one.gid != other.gid) return "owner differs";
  return one.mtime != other.mtime ? "modification time differs" : "";
}

Status CompareEntry(const TreeComparison& trees, ComparedEntry& entry) {
  trees.progress.AddFile();
  CAIRN_ASSIGN_OR_RETURN(const client::Entry source, trees.source.GetAttr(kContentCaller, entry.source));
  CAIRN_ASSIGN_OR_RETURN(const client::Entry target, trees.target.GetAttr(kContentCaller, entry.target));
  const client::FileType type = source.attr.type;
  entry.both_directories = type == client::FileType::kDirectory && target.attr.type == type;
  entry.difference = AttributeDifference(source.attr, target.attr);
  if (!entry.difference.empty()) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const auto source_xattrs, ComparedXattrs(trees.source, entry.source));
  CAIRN_ASSIGN_OR_RETURN(const auto target_xattrs, ComparedXattrs(trees.target, entry.target));
  if (source_xattrs != target_xattrs) {
    entry.difference = "extended attributes or ACLs differ";
  } else if (type == client::FileType::kSymlink) {
    CAIRN_ASSIGN_OR_RETURN(const std::string one, trees.source.ReadLink(kContentCaller, entry.source));
    CAIRN_ASSIGN_OR_RETURN(const std::string other, trees.target.ReadLink(kContentCaller, entry.target));
    if (one != other) entry.difference = "link target differs";
  } else if (type == client::FileType::kRegular) {
    CAIRN_ASSIGN_OR_RETURN(entry.difference, ContentDifference(trees, entry, source.attr.size));
  }
  return Status::Ok();
}

class ComparingWalk {
 public:
  explicit ComparingWalk(const TreeComparison& trees) : trees_(trees) {}

  Status Run(ComparedEntry root) {
    root.failure = CompareEntry(trees_, root);
    if (IsFatal(root.failure)) return root.failure;
    Visit(std::move(root));
    while (!levels_.empty()) {
      if (client::ThreadInterrupted()) return {StatusCode::kInterrupted, "interrupted"};
      Level& level = levels_.back();
      if (level.page.empty()) CAIRN_RETURN_IF_ERROR(Tolerate("", ComparePage(level)));
      if (level.page.empty()) {
        CAIRN_RETURN_IF_ERROR(Tolerate("", FindSurplus(level.directory)));
        levels_.pop_back();
        continue;
      }
      ComparedEntry entry = std::move(level.page.back());
      level.page.pop_back();
      Visit(std::move(entry));
    }
    return Status::Ok();
  }

 private:
  struct Level {
    ComparedEntry directory;
    uint64_t cursor = 0;
    std::vector<ComparedEntry> page;
  };

  static bool IsFatal(const Status& status) { return EndsWalk(status) || IsGone(status); }

  Status Tolerate(const std::string& name, const Status& status) const {
    if (status.ok() || IsFatal(status)) return status;
    trees_.failed(PathOf(name), status);
    return Status::Ok();
  }

  void Visit(ComparedEntry entry) {
    if (!entry.failure.ok()) trees_.failed(PathOf(entry.name), entry.failure);
    if (!entry.difference.empty()) trees_.found(PathOf(entry.name), entry.difference);
    if (entry.both_directories) levels_.push_back({.directory = std::move(entry)});
  }

  Status ComparePage(Level& level) const {
    CAIRN_ASSIGN_OR_RETURN(const auto listed,
                           trees_.source.ReadDirectory(kContentCaller, level.directory.source, level.cursor,
                                                       kComparedPerPage, true));
    std::vector<std::function<Status()>> tasks;
    for (const client::DirectoryEntry& entry : listed) {
      tasks.emplace_back([this, &level, i = level.page.size()] {
        return CompareChild(level.directory.target, level.page[i]);
      });
      level.page.push_back({.name = entry.name, .source = entry.inode});
      level.cursor = entry.cursor;
    }
    return client::RunInParallel(tasks);
  }

  Status CompareChild(InodeId target_directory, ComparedEntry& entry) const {
    const Result<client::Entry> found = trees_.target.Lookup(kContentCaller, target_directory, entry.name);
    if (found.code() == StatusCode::kNotFound) {
      entry.difference = "only in the source";
      return Status::Ok();
    }
    if (found.ok()) entry.target = found->attr.inode;
    entry.failure = found.ok() ? CompareEntry(trees_, entry) : found.status();
    return IsFatal(entry.failure) ? entry.failure.WithContext(PathOf(entry.name)) : Status::Ok();
  }

  Status FindSurplus(const ComparedEntry& directory) const {
    const auto check = [&](const client::DirectoryEntry& entry) {
      const Status status = trees_.source.Lookup(kContentCaller, directory.source, entry.name).status();
      if (status.code() != StatusCode::kNotFound) return Tolerate(entry.name, status);
      trees_.found(PathOf(entry.name), "only in the target");
      return Status::Ok();
    };
    return ForEachEntry(trees_.target, kContentCaller, directory.target, check, EntryDetail::kNames);
  }

  std::string PathOf(const std::string& name) const {
    std::string path;
    for (const Level& level : levels_) path += level.directory.name + "/";
    return path + name;
  }

  const TreeComparison& trees_;
  std::vector<Level> levels_;
};

}  // namespace

Status CompareTrees(const TreeComparison& comparison, InodeId source_root, InodeId target_root) {
  return ComparingWalk(comparison).Run({.name = ".", .source = source_root, .target = target_root});
}

}  // namespace cairn::cli
