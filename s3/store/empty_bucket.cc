#include "s3/store/empty_bucket.h"

#include <unistd.h>

#include <cstdint>
#include <functional>
#include <utility>

#include "common/object_names.h"
#include "s3/store/uploads.h"

namespace cairn::s3 {
namespace {

// Visits the deepest first, and `path` last.
// NOLINTNEXTLINE(misc-no-recursion): the length of a path bounds the depth
Status ForEachFolder(const Volume& volume, const std::string& path, const Entry& folder,
                     const std::function<Status(const std::string&, const Entry&)>& visit) {
  if (folder.attr().size() == 0 || IsPartsDirectory(path)) return visit(path, folder);
  const auto occupied = [&](const std::string& where) { return Status(StatusCode::kNotEmpty, where); };
  if (!folder.readable() || path.size() > 2 * kMaxObjectKeyBytes) return occupied(path);
  proto::ListChildren children;
  children.set_with_attributes(true);
  uint64_t seen = 0;
  Status failure;
  CAIRN_RETURN_IF_ERROR(volume.ForEachChild(path, children, [&](const Entry& child) {
    ++seen;
    const std::string below = path + "/" + child.name();
    if (!IsDirectory(child) || AttributesOf(child)[kDirectoryAttribute] == kExplicitDirectory) {
      failure = occupied(below);
    } else if (SplitObjectName(below).key != kUploadsDirectory) {
      failure = ForEachFolder(volume, below, child, visit);
    }
    return failure.ok();
  }));
  CAIRN_RETURN_IF_ERROR(failure);
  return seen < folder.attr().size() ? occupied(path) : visit(path, folder);
}

}  // namespace

Status RemoveEmptyBucket(const Volume& volume, const std::string& name) {
  CAIRN_ASSIGN_OR_RETURN(Entry bucket, FindObject(volume, {name, ""}));
  Steps steps;
  steps.Add(Steps::Step::RMDIR, name);
  // This also proves that the user may remove it.
  if (Status removed = volume.Commit(std::exchange(steps, {})); removed.code() != StatusCode::kNotEmpty)
    return removed;
  CAIRN_RETURN_IF_ERROR(
      ForEachFolder(volume, name, bucket, [](const std::string&, const Entry&) { return Status::Ok(); }));
  CAIRN_RETURN_IF_ERROR(volume.client().Access(volume.caller(), InodeId(bucket.attr().inode()), W_OK));
  CAIRN_RETURN_IF_ERROR(Uploads(volume, name).Sweep(bucket, {}));
  CAIRN_ASSIGN_OR_RETURN(bucket, FindObject(volume, {name, ""}));
  return ForEachFolder(volume, name, bucket, [&](const std::string& path, const Entry& folder) {
    if (IsPartsDirectory(path)) return RemoveStrayParts(volume, path, folder);
    steps.Add(Steps::Step::RMDIR, path);
    return path != name && steps.HasRoomFor(path) ? Status::Ok() : volume.Commit(std::exchange(steps, {}));
  });
}

}  // namespace cairn::s3
