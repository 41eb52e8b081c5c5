// TreeUpdater: removes what the source does not have, and what killed copies have left.
#include "cli/rsync/exact_metadata.h"
#include "cli/rsync/tree_updater.h"

namespace cairn::cli {

// A source that was unmounted meanwhile lacks everything, and what was renamed has no copy under its new
// name.
Status TreeUpdater::CheckSourceUnchanged(const Item& directory) {
  CAIRN_ASSIGN_OR_RETURN(const Info now, from_.Stat(directory.task.source, true));
  if (SameFile(now, directory.task.info) && now.attr.mtime == directory.task.info.attr.mtime)
    return Status::Ok();
  return {
      StatusCode::kFailedPrecondition,
      from_.Name(directory.task.source) + ": changed during the copy, so its deletes wait for the next run"};
}

Status TreeUpdater::Prune(const Item& directory) {
  if (options_.deletes && !incomplete_) CAIRN_RETURN_IF_ERROR(CheckSourceUnchanged(directory));
  Item now = directory;
  CAIRN_RETURN_IF_ERROR(Find(now));
  if (!now.present || !directory.present || !SameFile(*now.present, *directory.present))
    return {StatusCode::kBusy,
            to_.Name(directory.task.destination) + ": was replaced during the copy; copy it again"};
  if (!directory.only_leads_to_list()) CAIRN_RETURN_IF_ERROR(MakeWritable(now));
  Await([&](const Hold& all) {
    Fail(to_.ForEach(directory.task.destination, [&](const std::string& name, const Info& present) {
      Spawn([this, &directory, name, present, all] { return PruneEntry(directory, name, present); });
      return Status::Ok();
    }));
  });
  if (options_.copy.dry_run || directory.only_leads_to_list() || reporter_.stopped()) return Status::Ok();
  return EqualizeMetadata(from_, to_, directory.task);
}

Status TreeUpdater::PruneEntry(const Item& directory, const std::string& name, const Info& present) {
  const bool abandoned = IsAbandoned(name, present.attr) && !options_.copy.dry_run;
  const bool covered =
      directory.list->contents != PathList::Contents::kListed || directory.list->listed.contains(name);
  if (!abandoned && (!options_.deletes || !covered || incomplete_)) return Status::Ok();
  Item item = directory.Child(name);
  item.present = present;
  const Result<Info> source = from_.Stat(
      item.task.source, directory.list->contents == PathList::Contents::kListed && item.list->followed);
  if (source.code() != StatusCode::kNotFound) CAIRN_RETURN_IF_ERROR(source.status());
  if (abandoned) return source.ok() ? Status::Ok() : to_.Remove(item.task.destination);
  if (source.ok() && !options_.filter.Excludes(item.path, IsDirectoryInfo(*source))) {
    if (IsDirectoryInfo(*source) || !IsDirectoryInfo(present)) return Status::Ok();
    if (source->attr.type == client::FileType::kRegular)
      CAIRN_RETURN_IF_ERROR(from_.Open(item.task.source).status());
    CAIRN_ASSIGN_OR_RETURN(const bool emptied, DeleteContents(item));
    item.task.info = *source;
    return emptied ? UpdateLeaf(item)
                   : Status(StatusCode::kFailedPrecondition,
                            to_.Name(item.task.destination) +
                                ": is not replaced, because a filter, --max-delete or an error keeps a part");
  }
  CAIRN_RETURN_IF_ERROR(CheckSourceUnchanged(directory));
  return Delete(item, present).status();
}

Result<bool> TreeUpdater::DeleteContents(const Item& directory) {
  if (directory.present && SameFile(*directory.present, source_top_)) return false;
  // No snapshot of / has the volumes, so copying one back would empty them all.
  if (directory.present && directory.present->attr.volume != 0 &&
      directory.present->attr.volume == directory.present->attr.inode.value())
    return Status(StatusCode::kFailedPrecondition,
                  to_.Name(directory.task.destination) +
                      ": left alone, it is a volume; exclude it, or see `cairn volume remove`");
  if (directory.path.size() > kLongestRsyncPath)
    return Status(StatusCode::kNameTooLong, directory.path + ": the path is too long");
  CAIRN_RETURN_IF_ERROR(MakeWritable(directory));
  std::atomic<int64_t> left = 0;
  Status listed;
  Await([&](const Hold& all) {
    listed = to_.ForEach(directory.task.destination, [&](const std::string& name, const Info& present) {
      ++left;
      Spawn([this, &left, item = directory.Child(name), present, all] {
        const Result<bool> gone = Delete(item, present);
        if (gone.ok() && *gone) --left;
        return gone.status();
      });
      return Status::Ok();
    });
  });
  CAIRN_RETURN_IF_ERROR(listed);
  return left == 0;
}

Result<bool> TreeUpdater::Delete(Item item, const Info& present) {
  item.present = present;
  const bool is_directory = IsDirectoryInfo(present);
  if (options_.filter.Excludes(item.path, is_directory) || deletes_ > options_.most_deletes) return false;
  CAIRN_ASSIGN_OR_RETURN(const bool empty, is_directory ? DeleteContents(item) : Result<bool>(true));
  if (!empty || ++deletes_ > options_.most_deletes) return false;
  if (!options_.copy.dry_run)
    CAIRN_RETURN_IF_ERROR(is_directory ? to_.RemoveDirectory(item.task.destination)
                                       : to_.Remove(item.task.destination));
  progress_.AddFile();
  changed_(EntryChange::kDelete, is_directory ? item.path + "/" : item.path);
  return true;
}

}  // namespace cairn::cli
