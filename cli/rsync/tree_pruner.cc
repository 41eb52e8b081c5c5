#include "cli/rsync/tree_pruner.h"

namespace cairn::cli {

void TreePruner::Add(const RsyncItem& directory) {
  const MutexLock lock(mu_);
  directories_.push_back(directory);
}

void TreePruner::Run(TreeWalk& walk, uint64_t device) {
  device_ = device;
  walk.Run([this](TreeWalk::Directory& all) {
    const MutexLock lock(mu_);
    for (const RsyncItem& each : directories_)
      all.Descend([this, &each](TreeWalk::Directory& walked) {
        return Prune(walked, each, each.present.value_or(Info()));
      });
    return Status::Ok();
  });
  if (run_.options.deletes && run_.incomplete && !run_.reporter.stopped())
    run_.reporter.Warn(std::string(deletes_ == 0 ? "" : "further ") +
                       "deletes were left out because of these errors");
  if (run_.lacked_room && deletes_ != 0) run_.reporter.Warn("the deletes have made room since: run it again");
  if (deletes_ > run_.options.most_deletes)
    run_.Fail({StatusCode::kFailedPrecondition,
               "there is more to delete than --max-delete allows; --dry-run without it lists everything"});
}

// A source that was unmounted meanwhile lacks everything, and what was renamed has no copy under its new
// name.
Status TreePruner::CheckSourcesUnchanged(const RsyncItem& directory) const {
  for (const RsyncSource& source : directory.sources) {
    if (!source.whole()) continue;
    CAIRN_ASSIGN_OR_RETURN(const Info now, run_.from.Stat(source.path, true));
    if (!SameFile(now, source.info) || now.attr.mtime != source.info.attr.mtime)
      return {
          StatusCode::kFailedPrecondition,
          run_.from.Name(source.path) + ": changed during the copy, so its deletes wait for the next run"};
  }
  return Status::Ok();
}

bool TreePruner::Protects(const std::string& path, const Info& present) const {
  if (run_.backups && run_.backups->Protects(path, present)) return true;
  if (run_.options.copy.partial && run_.failed && IsPartName(BaseName(path))) return true;
  return run_.options.filter.Protects(path, IsDirectoryInfo(present), run_.options.deletes_excluded);
}

bool TreePruner::Crosses(const RsyncItem& directory, const Info& present) const {
  if (!run_.options.one_file_system || !run_.options.deletes || present.device == device_) return false;
  run_.reporter.Warn(run_.to.Name(directory.destination) + ": nothing is deleted on another file system");
  return true;
}

Status TreePruner::Prune(TreeWalk::Directory& walked, const RsyncItem& directory, const Info& earlier) {
  if (Crosses(directory, earlier)) return Status::Ok();
  if (run_.options.deletes && !run_.incomplete) CAIRN_RETURN_IF_ERROR(CheckSourcesUnchanged(directory));
  CAIRN_ASSIGN_OR_RETURN(const std::optional<Info> now, run_.Find(directory.destination));
  if (!now || !SameFile(*now, earlier))
    return {StatusCode::kBusy,
            run_.to.Name(directory.destination) + ": was replaced during the copy; copy it again"};
  if (directory.is_copied() && !run_.options.copy.dry_run) {
    CAIRN_RETURN_IF_ERROR(run_.MakeWritable(directory.destination, *now));
    walked.Finally([this, &directory] { return run_.Equalize(directory.Task(run_.options)); });
  }
  const auto needless = [&](const Listed& entry) {
    return !entry.status.ok() &&
           (!run_.options.deletes || Protects(JoinPath(directory.path, entry.name), entry.info));
  };
  return walked.List(run_.to, directory.destination, needless,
                     [&](const std::string& name, const Info& present) {
                       run_.Fail(PruneEntry(walked, directory, name, present));
                     });
}

Status TreePruner::PruneEntry(TreeWalk::Directory& walked, const RsyncItem& directory,
                              const std::string& name, const Info& present) {
  const bool abandoned = IsAbandoned(name, present.attr) && !run_.options.copy.dry_run;
  if (!abandoned && (!run_.options.deletes || run_.incomplete)) return Status::Ok();
  Result<RsyncItem> found = FindChild(run_, directory, name);
  if (!found.ok()) return Protects(JoinPath(directory.path, name), present) ? Status::Ok() : found.status();
  RsyncItem& item = *found;
  item.present = present;
  if (item.sources.empty() && abandoned) return run_.to.Remove(item.destination);
  if (item.sources.empty() && directory.whole()) {
    CAIRN_RETURN_IF_ERROR(CheckSourcesUnchanged(directory));
    Delete(walked, item, present, nullptr);
  }
  if (item.sources.empty() || item.is_directory() || !IsDirectoryInfo(present) || entries_.Skips(item))
    return Status::Ok();
  if (const RsyncSource& source = item.sources.front(); source.info.attr.type == client::FileType::kRegular)
    CAIRN_RETURN_IF_ERROR(run_.from.Open(source.path).status());
  const auto replace = [this, item](bool emptied) {
    if (emptied) return entries_.Update(item);
    return Status(StatusCode::kFailedPrecondition,
                  run_.to.Name(item.destination) +
                      ": is not replaced, because a filter, a backup, --max-delete or an error keeps a part");
  };
  walked.Descend([=, this](TreeWalk::Directory& below) { return Empty(below, item, present, replace); });
  return Status::Ok();
}

Status TreePruner::Empty(TreeWalk::Directory& walked, const RsyncItem& directory, const Info& present,
                         std::function<Status(bool)> then) {
  const std::string name = run_.to.Name(directory.destination);
  if (run_.operands.contains(KeyOf(present))) return then(false);
  // No snapshot of / has the volumes, so copying one back would empty them all.
  if (present.attr.volume != 0 && present.attr.volume == present.attr.inode.value())
    return {StatusCode::kFailedPrecondition,
            name + ": left alone, it is a volume; exclude it, or see `cairn volume remove`"};
  if (directory.path.size() > kLongestRsyncPath)
    return {StatusCode::kNameTooLong, name + ": the path is too long"};
  if (Crosses(directory, present)) return then(false);
  CAIRN_RETURN_IF_ERROR(run_.MakeWritable(directory.destination, present));
  const auto left = std::make_shared<std::atomic<int64_t>>(0);
  const auto stays = [&](const Listed& entry) {
    ++*left;
    return Protects(JoinPath(directory.path, entry.name), entry.info);
  };
  CAIRN_RETURN_IF_ERROR(
      walked.List(run_.to, directory.destination, stays, [&](const std::string& entry, const Info& info) {
        Delete(walked, directory.Child(entry), info, left);
      }));
  walked.Finally([left, then = std::move(then)] { return then(*left == 0); });
  return Status::Ok();
}

void TreePruner::Delete(TreeWalk::Directory& walked, const RsyncItem& item, const Info& present,
                        const Left& of_parent) {
  if (Protects(item.path, present) || deletes_ > run_.options.most_deletes ||
      run_.operands.contains(KeyOf(present)))
    return;
  const bool is_directory = IsDirectoryInfo(present);
  const auto remove = [=, this](bool empty) {
    if (!empty || ++deletes_ > run_.options.most_deletes) return Status::Ok();
    if (!run_.options.copy.dry_run)
      CAIRN_RETURN_IF_ERROR(is_directory ? run_.to.RemoveDirectory(item.destination)
                                         : run_.Remove(item.destination));
    const bool backup_stays = !is_directory && run_.options.backup && run_.options.backup->directory.empty();
    if (of_parent != nullptr && !backup_stays) --*of_parent;
    run_.meters.progress->AddFile();
    run_.changed(EntryChange::kDelete, is_directory ? item.path + "/" : item.path);
    return Status::Ok();
  };
  if (!is_directory) return walked.Do([remove] { return remove(true); });
  walked.Descend([=, this](TreeWalk::Directory& below) { return Empty(below, item, present, remove); });
}

}  // namespace cairn::cli
