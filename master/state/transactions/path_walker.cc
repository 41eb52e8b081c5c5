#include "master/state/transactions/path_walker.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {
namespace {

constexpr int kMaxWalkedSymlinks = 40;  // as the kernel

Status PathLeavesVolume() {
  return {StatusCode::kCrossDevice,
          "the path leaves the transaction's volume; use one transaction per volume"};
}

}  // namespace

Result<WalkedPath> PathWalker::Walk(std::string_view path, Last last) {
  std::deque<std::string> names;
  CAIRN_RETURN_IF_ERROR(Prepend(path, &names));
  CAIRN_ASSIGN_OR_RETURN(WalkedPath at, Unnamed(kRootInode));
  uint32_t depth = 0;
  for (int symlinks = 0; !names.empty(); ++depth) {
    if (IsDirectory(at.record)) {
      last_directory_ = at.inode;
      last_directory_depth_ = depth;
      if (passed_boundary_) CAIRN_RETURN_IF_ERROR(CheckMode(at.record, *other_, kMayExecute));
      passed_boundary_ |= at.inode == boundary_;
    }
    CAIRN_ASSIGN_OR_RETURN(WalkedPath next, Descend(at, names.front()));
    names.pop_front();
    if (next.record.type() != proto::SYMLINK || links_ == Links::kNeverFollow ||
        (names.empty() && last == Last::kItself)) {
      at = std::move(next);
      continue;
    }
    if (++symlinks > kMaxWalkedSymlinks) return Status(StatusCode::kLoop, "too many symbolic links");
    const std::string& target = next.record.symlink_target();
    if (target.ends_with('/') && names.empty()) names.emplace_back(".");
    CAIRN_RETURN_IF_ERROR(Prepend(target, &names));
    if (target.starts_with('/')) {
      CAIRN_ASSIGN_OR_RETURN(at, Unnamed(kRootInode));
    }
  }
  if (at.inode == kRootInode && root_ != kRootInode) return PathLeavesVolume();
  if (path.ends_with('/') && at.inode && !IsDirectory(at.record))
    return Status(StatusCode::kNotDirectory, "'" + at.name + "' is not a directory");
  return at;
}

Result<WalkedPath> PathWalker::Unnamed(InodeId directory) const {
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord record, LoadDirectory(meta_, directory));
  return WalkedPath{{}, {}, directory, std::move(record)};
}

Result<WalkedPath> PathWalker::Descend(const WalkedPath& from, const std::string& name) const {
  if (!from.inode) return Status(StatusCode::kNotFound, "no directory '" + from.name + "'");
  if (!IsDirectory(from.record))
    return Status(StatusCode::kNotDirectory, "'" + from.name + "' is not a directory");
  CAIRN_RETURN_IF_ERROR(CheckMode(from.record, caller_, kMayExecute));
  if (name == ".") return Unnamed(from.inode);
  if (name == "..") return Unnamed(InodeId(from.record.parent()));
  CAIRN_RETURN_IF_ERROR(CheckName(name));
  const auto dentry = MayNameSnapshots(name) ? LoadDentry(ShownReader(meta_), from.inode, name)
                                             : LoadDentry(meta_, from.inode, name);
  const InodeId inode(dentry ? dentry->inode() : 0);
  if (from.inode == kRootInode && root_ != kRootInode) {
    if (inode != root_) return PathLeavesVolume();
    return Unnamed(root_);
  }
  if (!inode) return WalkedPath{from.inode, name, {}, {}};
  if (IsSnapshotsDirectory(inode))
    return Status(StatusCode::kReadOnly, "snapshots are read-only and take no part in transactions");
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord record, LoadInode(meta_, inode));
  if (IsVolumeRoot(inode, record)) return PathLeavesVolume();
  return WalkedPath{from.inode, name, inode, std::move(record)};
}

Status PathWalker::Prepend(std::string_view path, std::deque<std::string>* names) {
  std::vector<std::string> parts;
  for (size_t at = 0; at < path.size();) {
    const size_t end = std::min(path.find('/', at), path.size());
    if (end > at) parts.emplace_back(path.substr(at, end - at));
    at = end + 1;
  }
  names_left_ -= static_cast<int>(parts.size());
  if (names_left_ < 0) {
    return {StatusCode::kNameTooLong, "the paths of one transaction have at most " +
                                          std::to_string(kMaxWalkedNames) + " components in all"};
  }
  names->insert(names->begin(), parts.begin(), parts.end());
  return Status::Ok();
}

}  // namespace cairn::master
