#include "cli/rsync/tree_updater.h"

#include <unordered_map>

namespace cairn::cli {
namespace {

constexpr size_t kMostListedEntries = 5000;  // further ones of a destination are looked up singly

}  // namespace

void TreeUpdater::Run(RsyncItem top) {
  top_is_copied_ = top.is_copied();
  const std::string directory = top.is_directory() ? top.destination : DirectoryPrefix(top.destination);
  if (run_.options.backup)
    run_.backups = std::make_unique<Backups>(run_.to, run_.reporter, *run_.options.backup, directory);
  TreeWalk walk({.threads = run_.options.copy.small_jobs,
                 .parallel_visits = true,
                 .failed = [this](const Status& status) { run_.Fail(status); },
                 .stopped = [this] { return run_.reporter.stopped(); }});
  walk.Run([&](TreeWalk::Directory& walked) -> Status {
    CAIRN_ASSIGN_OR_RETURN(top.present, run_.Find(top.destination));
    return top.is_directory() ? VisitDirectory(walked, top) : entries_.Update(top);
  });
  pruner_.Run(walk, top.present.value_or(Info()).device);
  if (run_.options.copy.dry_run || run_.reporter.stopped()) return;
  if (!top.is_directory())
    RemoveAbandoned(run_.to, directory, kNamesSearchedForOneFile,
                    [&](const std::string& copy) { return copy == BaseName(top.destination); });
  const Status synced = run_.to.Sync(directory);
  synced.ok() ? remover_.Run(walk) : run_.reporter.Report(synced);
}

Result<bool> TreeUpdater::MayEnter(const RsyncItem& directory) {
  if (directory.path.size() > kLongestRsyncPath)
    return Status(StatusCode::kNameTooLong, directory.path + ": the path is too long");
  const std::optional<Info>& present = directory.present;
  if (!present && run_.options.only_existing && !directory.path.empty()) return false;
  if (present && run_.options.ignore_existing && !IsDirectoryInfo(*present)) {
    run_.reporter.Warn(run_.to.Name(directory.destination) + ": kept, although its source is a directory");
    return false;
  }
  for (const RsyncSource& source : directory.sources) {
    if (present && SameFile(*present, source.info))
      return Status(
          StatusCode::kInvalidArgument,
          run_.from.Name(source.path) + " and " + run_.to.Name(directory.destination) + " are the same file");
    if (const MutexLock lock(mu_); !copies_.contains(KeyOf(source.info))) continue;
    run_.reporter.Warn(run_.from.Name(source.path) + ": left out, it is the destination");
    return false;
  }
  if (present && directory.is_copied() && run_.operands.contains(KeyOf(*present)))
    return Status(StatusCode::kInvalidArgument,
                  run_.to.Name(directory.destination) + ": left alone, it is the source");
  return true;
}

// Leaves `present` set only if there are entries to compare with.
Status TreeUpdater::EnterDirectory(RsyncItem& directory) {
  run_.meters.progress->AddFile();
  const std::string shown = directory.path.empty() ? "./" : directory.path + "/";
  if (directory.present && IsDirectoryInfo(*directory.present)) {
    const Result<bool> differs = run_.Differs(directory.Task(run_.options), directory.present->attr);
    if (differs.ok() && *differs) run_.changed(EntryChange::kAttributes, shown);
    // Its entries do not depend on these.
    run_.Fail(differs.status());
    Info now = *directory.present;
    if (differs.ok() && *differs && !run_.options.copy.dry_run) {
      // A directory that has become private is closed before it gets new files. Its end reports any error.
      CopyTask early = directory.Task(run_.options);
      early.info.attr.mtime = now.attr.mtime;
      if (run_.Equalize(early).ok()) now.attr.mode = early.info.attr.mode;
    }
    run_.Fail(run_.MakeWritable(directory.destination, now));
    return Status::Ok();
  }
  if (!run_.options.copy.dry_run) {
    if (directory.present) CAIRN_RETURN_IF_ERROR(run_.Remove(directory.destination));
    CAIRN_RETURN_IF_ERROR(run_.to.MakeDirectory(directory.destination, 0700));
    if (geteuid() != 0) {  // a default ACL may have withheld the owner's rights
      CAIRN_ASSIGN_OR_RETURN(const Info made, run_.to.Stat(directory.destination, false));
      CAIRN_RETURN_IF_ERROR(run_.MakeWritable(directory.destination, made));
    }
    if (run_.options.gid == kKeptId) {  // then its set-group-id bit decides the group of its entries
      CopyTask early = directory.Task(run_.options);
      early.info.attr.mode = (early.info.attr.mode & 02000) | 0700;
      CAIRN_RETURN_IF_ERROR(run_.Equalize(early));
    }
  }
  run_.changed(std::exchange(directory.present, std::nullopt) ? EntryChange::kType : EntryChange::kNew,
               shown);
  return Status::Ok();
}

Status TreeUpdater::VisitDirectory(TreeWalk::Directory& walked, RsyncItem& directory) {
  CAIRN_ASSIGN_OR_RETURN(const bool enters, MayEnter(directory));
  if (!enters) return Status::Ok();
  if (directory.is_copied()) {
    CAIRN_RETURN_IF_ERROR(ChooseMode(run_, directory));
    CAIRN_RETURN_IF_ERROR(EnterDirectory(directory));
  }
  if (top_is_copied_ ? directory.path.empty()
                     : directory.is_copied() && directory.path.find('/') == std::string::npos) {
    CAIRN_ASSIGN_OR_RETURN(const std::optional<Info> made, run_.Find(directory.destination));
    if (const MutexLock lock(mu_); made) copies_.insert(KeyOf(*made));
  }
  const auto prunes = std::make_shared<std::atomic<bool>>(false);
  Fill(walked, directory, prunes);
  walked.Finally([this, item = directory, prunes] {
    if (*prunes) pruner_.Add(item);
    if (run_.options.copy.dry_run || !item.is_copied()) return Status::Ok();
    return run_.Equalize(item.Task(run_.options));
  });
  return Status::Ok();
}

void TreeUpdater::Fill(TreeWalk::Directory& walked, const RsyncItem& directory, const Prunes& prunes) {
  std::unordered_map<std::string, Info> unmatched;
  bool partial = directory.present.has_value();
  if (directory.present && directory.whole()) {
    // What fails here is asked for again, by the step that needs it.
    const Status listed = run_.to.ForEach(directory.destination, [&](const Listed& entry) {
      CAIRN_RETURN_IF_ERROR(entry.status);
      unmatched.emplace(entry.name, entry.info);
      return unmatched.size() < kMostListedEntries ? Status::Ok() : Status(StatusCode::kCancelled, "enough");
    });
    *prunes = partial = !listed.ok();
  } else if (directory.present && !run_.options.copy.dry_run) {
    RemoveAbandoned(run_.to, directory.destination, kNamesSearchedForOneFile, [&](const std::string& name) {
      return std::ranges::any_of(
          directory.sources, [&](const RsyncSource& source) { return !source.listed.Child(name).empty(); });
    });
  }
  ForEachChild(run_, walked, directory, [&](const std::string& name, RsyncItem item) {
    if (const auto found = unmatched.extract(name)) item.present = found.mapped();
    const bool unknown = partial && !item.present;
    Add(walked, std::move(item), unknown, prunes);
  });
  for (const auto& [name, info] : unmatched) {
    if (run_.options.deletes || IsAbandoned(name, info.attr)) *prunes = true;
  }
}

void TreeUpdater::Add(TreeWalk::Directory& walked, RsyncItem item, bool unknown, const Prunes& prunes) {
  const auto find = [this, unknown](RsyncItem& child) -> Status {
    if (unknown) {
      CAIRN_ASSIGN_OR_RETURN(child.present, run_.Find(child.destination));
    }
    return run_.backups ? run_.backups->CheckNotTaken(child.destination, child.present) : Status::Ok();
  };
  if (item.is_directory()) {
    return walked.Descend([this, find, item = std::move(item)](TreeWalk::Directory& below) mutable {
      CAIRN_RETURN_IF_ERROR(find(item));
      return VisitDirectory(below, item);
    });
  }
  walked.Do([this, find, item = std::move(item), prunes]() mutable {
    CAIRN_RETURN_IF_ERROR(find(item));
    if (!run_.options.deletes || !item.present || !IsDirectoryInfo(*item.present) || entries_.Skips(item))
      return entries_.Update(item);
    *prunes = true;
    return Status::Ok();
  });
}

}  // namespace cairn::cli
