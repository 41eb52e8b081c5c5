#include "cli/rsync/entry_updater.h"

#include "cli/copy/differences.h"
#include "client/thread_credentials.h"
#include "common/capabilities.h"

namespace cairn::cli {
namespace {

bool IsForbiddenDevice(const client::Attributes& attr) {
  const bool whiteout = attr.type == client::FileType::kCharDevice && attr.rdev == 0;
  return (attr.type == client::FileType::kCharDevice || attr.type == client::FileType::kBlockDevice) &&
         !whiteout && geteuid() != 0 && (client::OwnCapabilities().value_or(0) & kCapMknod) == 0;
}

}  // namespace

EntryUpdater::Linked& EntryUpdater::LinksOf(const Info& source) {
  const MutexLock lock(mu_);
  return links_[KeyOf(source)];
}

bool EntryUpdater::Claim(const Info& present) {
  if (present.attr.nlink <= 1) return true;
  const MutexLock lock(mu_);
  return claimed_.insert(KeyOf(present)).second;
}

bool EntryUpdater::Skips(const RsyncItem& item) const {
  const client::Attributes& wanted = item.sources.front().info.attr;
  if (IsForbiddenDevice(wanted)) return true;
  if (wanted.type == client::FileType::kRegular &&
      (wanted.size < run_.options.least_bytes || wanted.size > run_.options.most_bytes))
    return true;
  if (!item.present) return run_.options.only_existing;
  const client::Attributes& present = item.present->attr;
  return run_.options.ignore_existing || (run_.options.update && wanted.type == client::FileType::kRegular &&
                                          present.type == wanted.type && present.mtime > wanted.mtime);
}

Status EntryUpdater::Update(RsyncItem item) {
  CAIRN_RETURN_IF_ERROR(ChooseMode(run_, item));
  CopyTask task = item.Task(run_.options);
  const bool dry_run = run_.options.copy.dry_run;
  run_.meters.progress->AddFile();
  if (task.info.attr.type == client::FileType::kRegular) run_.total_bytes += task.info.attr.size;
  if (IsForbiddenDevice(task.info.attr))
    run_.reporter.Warn(run_.from.Name(task.source) + ": left out, only root makes devices");
  if (Skips(item)) return Status::Ok();
  if (item.present && SameFile(*item.present, task.info) && run_.operands.contains(KeyOf(task.info)))
    return {StatusCode::kInvalidArgument,
            run_.from.Name(task.source) + " and " + run_.to.Name(task.destination) + " are the same file"};
  // Unless it is only another name of that file, which a rename does not touch.
  if (item.present && item.present->attr.nlink == 1 && run_.operands.contains(KeyOf(*item.present)))
    return {StatusCode::kInvalidArgument, run_.to.Name(task.destination) + ": left alone, it is a source"};
  const bool was_directory = item.present && IsDirectoryInfo(*item.present);
  if (was_directory && !dry_run)
    CAIRN_RETURN_IF_ERROR(run_.to.RemoveDirectory(task.destination)
                              .WithContext("only --delete replaces a directory with contents"));
  const std::optional<Info> present = was_directory ? std::nullopt : item.present;
  const auto change = task.info.attr.nlink > 1 ? UpdateLinked(task, present) : UpdateAlone(task, present);
  if (change.code() == StatusCode::kNotFound &&
      run_.from.Stat(task.source, false).code() == StatusCode::kNotFound)
    return {StatusCode::kFailedPrecondition, run_.from.Name(task.source) + ": vanished during the copy"};
  if (change.code() == StatusCode::kAlreadyExists && run_.options.ignore_existing) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(change.status());
  if (*change != EntryChange::kNone) run_.changed(was_directory ? EntryChange::kType : *change, item.path);
  return run_.options.removes_sources ? remover_.Add(task) : Status::Ok();
}

Result<EntryChange> EntryUpdater::UpdateLinked(CopyTask& task, const std::optional<Info>& present) {
  const bool dry_run = run_.options.copy.dry_run;
  const Result<Info> parent = run_.to.Stat(DirectoryPrefix(task.destination), true);
  if (!dry_run) CAIRN_RETURN_IF_ERROR(parent.status());
  const auto place =
      parent.ok() ? std::pair(parent->device, parent->attr.volume) : std::pair<uint64_t, uint64_t>();
  Linked& linked = LinksOf(task.info);
  const MutexLock lock(linked.mu);
  for (const Linked::Copy& first : linked.copies) {
    if (first.place != place && place.first != 0 && first.place.first != 0) continue;
    if (present && KeyOf(*present) == first.key) return EntryChange::kNone;
    const auto link = [&](const std::string& path) { return run_.to.MakeLink(first.path, path); };
    const Status made = dry_run   ? Status::Ok()
                        : present ? ReplaceEntry(task.destination, true, link)
                                  : link(task.destination);
    if (made.code() == StatusCode::kCrossDevice) continue;  // a mount does not show its volumes
    CAIRN_RETURN_IF_ERROR(made);
    return present ? EntryChange::kLink : EntryChange::kNew;
  }
  const FileKey listed = KeyOf(task.info);
  CAIRN_ASSIGN_OR_RETURN(const EntryChange change, UpdateAlone(task, present));
  if (KeyOf(task.info) != listed) return change;  // the name has another file by now
  bool stays = change == EntryChange::kNone || change == EntryChange::kAttributes;
  if (change == EntryChange::kContent && run_.options.in_place) {
    CAIRN_ASSIGN_OR_RETURN(const Info now, run_.to.Stat(task.destination, false));
    stays = present && SameFile(now, *present);
  }
  if (!stays && !linked.copies.empty())
    run_.reporter.WarnUnlinked(run_.to, task.destination, linked.copies.front().path);
  linked.copies.push_back({task.destination, present && stays ? KeyOf(*present) : FileKey(), place});
  return change;
}

Result<EntryChange> EntryUpdater::UpdateAlone(CopyTask& task, const std::optional<Info>& present) {
  CAIRN_ASSIGN_OR_RETURN(const EntryChange change,
                         present ? Compare(task, *present) : Result<EntryChange>(EntryChange::kNew));
  if (change == EntryChange::kNone) return change;
  const bool copies = change != EntryChange::kAttributes;
  if (!run_.options.copy.dry_run) {
    if (copies) CAIRN_RETURN_IF_ERROR(Replace(task, present, change));
    CAIRN_RETURN_IF_ERROR(run_.Equalize(task));
  }
  if (copies && task.info.attr.type == client::FileType::kRegular) {
    ++run_.copied_files;
    run_.copied_bytes += task.info.attr.size;
  }
  return change;
}

Result<EntryChange> EntryUpdater::Compare(const CopyTask& task, const Info& present) {
  if (task.info.attr.type != present.attr.type) return EntryChange::kType;
  CAIRN_ASSIGN_OR_RETURN(const bool same, SameContent(task, present.attr));
  if (!same) return EntryChange::kContent;
  if (!Claim(present)) return EntryChange::kLink;
  CAIRN_ASSIGN_OR_RETURN(const bool differs, run_.Differs(task, present.attr));
  return differs ? EntryChange::kAttributes : EntryChange::kNone;
}

Result<bool> EntryUpdater::SameContent(const CopyTask& task, const client::Attributes& present) {
  const RsyncOptions& options = run_.options;
  const client::Attributes& wanted = task.info.attr;
  if (wanted.type == client::FileType::kSymlink) {
    CAIRN_ASSIGN_OR_RETURN(const std::string of_source, run_.from.ReadLink(task.source));
    CAIRN_ASSIGN_OR_RETURN(const std::string of_copy, run_.to.ReadLink(task.destination));
    return of_source == of_copy;
  }
  if (wanted.type != client::FileType::kRegular) return wanted.rdev == present.rdev;
  if (wanted.size != present.size) return false;
  // Whole seconds may come from a tool or a file system that keeps no more. Then only the content can tell.
  const bool rounded =
      wanted.mtime.seconds == present.mtime.seconds && wanted.mtime.nanos != 0 && present.mtime.nanos == 0;
  if (options.checksum || (rounded && !options.size_only)) return SameBytes(task);
  if (!options.size_only && wanted.mtime != present.mtime) return false;
  if (!options.removes_sources) return true;
  CAIRN_ASSIGN_OR_RETURN(const bool same, SameBytes(task));
  if (same) return true;
  return Status(StatusCode::kFailedPrecondition,
                run_.from.Name(task.source) + " is kept: " + run_.to.Name(task.destination) +
                    " looks up to date, but has other content; --checksum replaces it");
}

Result<bool> EntryUpdater::SameBytes(const CopyTask& task) {
  const FileCopier::Turn turn(files_, task);
  if (run_.reporter.stopped()) return Status(StatusCode::kInterrupted, "interrupted");
  CAIRN_ASSIGN_OR_RETURN(const auto source, run_.from.Open(task.source));
  const auto copy = run_.to.Open(task.destination);
  Status unread = copy.status();
  if (copy.ok()) {
    // Before a source is removed, its copy must prove that it can be read.
    const Result<Comparison> compared = run_.options.removes_sources
                                            ? CompareContent(*source, **copy, run_.meters, &unread)
                                            : CompareDigests(*source, **copy, run_.meters, &unread);
    if (compared.ok() && !compared->identical) run_.meters.progress->ExpectMore(0, compared->equal_bytes);
    if (compared.ok()) return compared->identical;
    if (unread.ok()) return compared.status();
  }
  if (!run_.options.checksum || run_.options.copy.dry_run || unread.code() == StatusCode::kInterrupted)
    return unread;
  run_.reporter.Warn("replacing a copy that cannot be read: " + unread.message());
  return false;
}

Status EntryUpdater::ReplaceEntry(const std::string& path, bool exists,
                                  const std::function<Status(const std::string&)>& make) {
  return ReplaceName(run_.to, path, [&](const std::string& temporary) {
    CAIRN_RETURN_IF_ERROR(make(temporary));
    return exists && run_.backups ? run_.backups->Link(path) : Status::Ok();
  });
}

Status EntryUpdater::Replace(CopyTask& task, const std::optional<Info>& present, EntryChange change) {
  client::Attributes& attr = task.info.attr;
  if (attr.type != client::FileType::kRegular) {
    return ReplaceEntry(task.destination, present.has_value(), [&](const std::string& path) {
      return MakeSpecialLike(run_.from, {task.source, path, task.info}, run_.to);
    });
  }
  const FileCopier::Turn turn(files_, task);
  if (run_.reporter.stopped()) return {StatusCode::kInterrupted, "interrupted"};
  const auto adjust = [&](client::Attributes& opened) {
    run_.options.Adjust(opened);
    if (run_.options.keeps_modes) opened.mode = attr.mode;
    attr = opened;
  };
  const bool backs_up = present && run_.backups;
  // No program is half written with its set-id bits, and no two sources write to one file.
  const bool in_place =
      run_.options.in_place &&
      (!present || (change == EntryChange::kContent && (present->attr.mode & 06000) == 0 && Claim(*present)));
  if (in_place) {
    const auto copy = [&] { return backs_up ? run_.backups->Copy(task.destination) : Status::Ok(); };
    CAIRN_ASSIGN_OR_RETURN(const bool written,
                           files_.WriteInPlace(task, {adjust, copy}, present.has_value()));
    if (written) return Status::Ok();
  }
  const auto link = [&] { return backs_up ? run_.backups->Link(task.destination) : Status::Ok(); };
  return files_.Replace(task,
                        {adjust, link, present && present->attr.type == attr.type ? present->attr.size : 0});
}

}  // namespace cairn::cli
