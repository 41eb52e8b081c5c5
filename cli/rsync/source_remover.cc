#include "cli/rsync/source_remover.h"

#include <algorithm>

#include "common/snapshot_inodes.h"

namespace cairn::cli {

Status SourceRemover::Add(const CopyTask& task) {
  if (run_.options.copy.dry_run) {
    run_.changed(EntryChange::kRemove, run_.from.Name(task.source));
    return Status::Ok();
  }
  Info source = task.info;
  if (run_.options.follow_links) {  // then the link goes, and not its target
    CAIRN_ASSIGN_OR_RETURN(const Info named, run_.from.Stat(task.source, false));
    if (named.attr.type == client::FileType::kSymlink) source = named;
  }
  CAIRN_ASSIGN_OR_RETURN(const Info copy, run_.to.Stat(task.destination, false));
  if (run_.to.IsCluster() && IsSnapshotInode(copy.attr.inode))
    return {StatusCode::kReadOnly, run_.from.Name(task.source) + " is kept: its copy is in a snapshot"};
  const MutexLock lock(mu_);
  copied_.emplace_back(Seen(task.source, source), Seen(task.destination, copy));
  return Status::Ok();
}

void SourceRemover::Run(TreeWalk& walk) {
  if (run_.options.removes_sources && run_.options.deletes && run_.failed)
    return run_.reporter.Warn(
        "all sources are kept, since another run with --delete would delete their copies");
  walk.Run([this](TreeWalk::Directory& all) {
    const MutexLock lock(mu_);
    std::vector<FileKey> copies;
    copies.reserve(copied_.size());
    for (const auto& [source, copy] : copied_) copies.push_back(copy.key);
    std::ranges::sort(copies);
    for (const auto& pair : copied_) {
      if (std::ranges::binary_search(copies, pair.first.key)) {
        run_.reporter.Warn(run_.from.Name(pair.first.path) + ": kept, it is a file of the destination");
      } else {
        all.Do([this, &pair] { return Remove(pair.first, pair.second); });
      }
    }
    return Status::Ok();
  });
}

Status SourceRemover::Remove(const Seen& source, const Seen& copy) const {
  const std::string kept = run_.from.Name(source.path) + " is kept";
  CAIRN_RETURN_IF_ERROR(run_.to.SyncEntry(copy.path).WithContext(kept));
  const Result<Info> copy_now = run_.to.Stat(copy.path, false);
  CAIRN_RETURN_IF_ERROR(copy_now.status().WithContext(kept));
  const Result<Info> source_now = run_.from.Stat(source.path, false);
  if (source_now.code() == StatusCode::kNotFound) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(source_now.status());
  if (!copy.IsStill(*copy_now) || !source.IsStill(*source_now))
    return {StatusCode::kFailedPrecondition, kept + ": it or its copy has changed since"};
  const Status removed = run_.from.Remove(source.path);
  if (removed.ok()) run_.changed(EntryChange::kRemove, run_.from.Name(source.path));
  return removed.code() == StatusCode::kNotFound ? Status::Ok() : removed;  // two paths may lead to it
}

}  // namespace cairn::cli
