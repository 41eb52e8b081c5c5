#include "cli/copy/copier.h"

#include <utility>

#include "cli/copy/exclude.h"
#include "cli/copy/interruption.h"
#include "cli/copy/metadata.h"

namespace cairn::cli {
namespace {

using client::FileType;

constexpr int kQueueBound = 1024;

// cp(1) makes a directory without these, and later grants them by the umask, even under a default ACL.
uint32_t WithheldBits(Preserve preserve) { return preserve.mode || preserve.owner ? 0077 : 0022; }

}  // namespace

Copier::Copier(Context& context, CopyOptions options, Tree& from, Tree& to, Progress& progress,
               Throttle* throttle)
    : options_(std::move(options)),
      from_(from),
      to_(to),
      progress_(progress),
      umask_(ProcessUmask()),
      reporter_(context, progress),
      files_(options_, from, to, {&progress, throttle}, reporter_),
      walk_({.threads = std::max(options_.jobs, options_.small_jobs),
             .queued = kQueueBound,
             .failed = [this](const Status& status) { reporter_.Report(status, from_, to_); },
             .stopped = [this] { return stopped(); },
             .listed = [this] { progress_.ExpectedIsComplete(); }}) {}

bool Copier::Run(const std::string& source, const std::string& destination) {
  const auto info = from_.Stat(source, !options_.recursive);
  reporter_.Report(info.status());
  if (!info.ok() ||
      (NamesItsCopy(source) && IsExcluded(options_.excludes, BaseName(source), info->attr.type)))
    return false;
  walk_.Run([&](TreeWalk::Directory& all) {
    Visit(all, {source, destination, *info}, NamesItsCopy(source) ? BaseName(source) : "", std::nullopt);
    return Status::Ok();
  });
  for (const CopyTask& task : std::exchange(further_names_, {})) {
    if (!stopped()) Record(task, CopyHardLink(task));
  }
  for (; !directories_.empty(); directories_.pop_back()) {
    if (!stopped() && !options_.dry_run) reporter_.Report(FinishDirectory(directories_.back()), from_, to_);
  }
  made_.clear();
  return copied_any_.exchange(false);
}

bool Copier::RunStream(Reader& reader, const std::string& destination) {
  const auto attr = reader.Stat();
  reporter_.Report(attr.status());
  if (!attr.ok()) return false;
  const CopyTask task{"-", destination, {*attr}};
  Record(task, files_.Copy(task, &reader));
  if (copied_any_) progress_.AddFile();
  return copied_any_.exchange(false);
}

std::vector<CopiedFile> Copier::TakeCopied() {
  MutexLock lock(mu_);
  return std::exchange(copied_, {});
}

std::vector<CopiedFile> Copier::TakePassedOver() {
  MutexLock lock(mu_);
  return std::exchange(passed_over_, {});
}

void Copier::Visit(TreeWalk::Directory& parent, const CopyTask& task, const std::string& path, std::optional<Devices> above) {
  const client::Attributes& attr = task.info.attr;
  if (attr.type == FileType::kDirectory)
    return parent.Descend([=, this](TreeWalk::Directory& directory) { return EnterDirectory(directory, task, path, above); });
  if (options_.resume && attr.type == FileType::kRegular && IsPartName(BaseName(task.source)))
    return reporter_.Warn(from_.Name(task.source) + ": left out, it is a part of an interrupted copy");
  if (options_.preserve.links && attr.nlink > 1 &&
      !seen_linked_.insert({task.info.device, attr.inode}).second)
    return further_names_.push_back(task);
  if (!CopiesContent(options_, task.info)) return Record(task, CopySpecial(task));
  progress_.ExpectMore(1, attr.size);
  parent.Do([this, task] { return CopyFile(task); });
}

Status Copier::EnterDirectory(TreeWalk::Directory& directory, const CopyTask& task, const std::string& path, std::optional<Devices> above) {
  const auto& [source, destination, info] = task;
  if (!options_.recursive)
    return {StatusCode::kIsDirectory, from_.Name(source) + ": is a directory (use -r)"};
  if (made_.contains({info.device, info.attr.inode}))
    return {StatusCode::kInvalidArgument, from_.Name(source) + ": a directory cannot be copied into itself"};
  if (above && (info.device & kClusterDevice) != 0 && info.device == above->destination && info.device != above->source) {
    // A backup of a home directory would otherwise contain the cluster, and with it itself.
    reporter_.Warn(from_.Name(source) + ": left out, it is a mount of the cluster that the copy goes to");
    return Status::Ok();
  }
  FilledDirectory filled{task};
  Devices devices{.source = info.device};
  const uint32_t mode = info.attr.mode & 01777 & ~WithheldBits(options_.preserve);
  Status made = options_.dry_run ? CheckCreatable(to_, destination) : to_.MakeDirectory(destination, mode);
  // Not followed: a link to a directory may lead out of the tree that was named.
  const auto present = to_.Stat(destination, false);
  if (made.code() == StatusCode::kAlreadyExists) CAIRN_RETURN_IF_ERROR(present.status());
  if (!made.ok() && (!present.ok() || made.code() == StatusCode::kTimeout)) return made;
  if (options_.dry_run && present.code() == StatusCode::kNotFound) {
    Announce(task);
    const auto parent = to_.Stat(DirectoryPrefix(destination), true);
    if (!above) CAIRN_RETURN_IF_ERROR(parent.status());
    devices.destination = parent.ok() ? parent->device : above->destination;
  } else {
    CAIRN_RETURN_IF_ERROR(present.status());
    if (present->attr.type != FileType::kDirectory) {
      return {StatusCode::kNotDirectory, "cannot overwrite non-directory " + to_.Name(destination) +
                                             " with directory " + from_.Name(source)};
    }
    if (SameFile(info, *present))
      return {StatusCode::kInvalidArgument,
              from_.Name(source) + " and " + to_.Name(destination) + " are the same file"};
    if (made.ok() && !options_.dry_run) {
      Announce(task);
      CAIRN_RETURN_IF_ERROR(MakeFillable(*present, &filled));
    }
    if (!made.ok() && !options_.dry_run)
      RemoveAbandoned(to_, destination, SIZE_MAX, [&](const std::string& name) { return from_.Stat(JoinPath(task.source, name), false).ok(); });
    made_.insert({present->device, present->attr.inode});
    devices.destination = present->device;
  }
  // An unreadable directory still gets its metadata.
  if (filled.final_mode || options_.preserve.any_metadata()) directories_.push_back(std::move(filled));
  const auto excluded = [&](const Listed& entry) { return IsExcluded(options_.excludes, path + "/" + entry.name, entry.info.attr.type); };
  return directory.List(from_, source, excluded, [&](const std::string& name, const Info& entry) {
    Visit(directory, {JoinPath(task.source, name), JoinPath(task.destination, name), entry}, path + "/" + name, devices);
  });
}

Status Copier::MakeFillable(const Info& made, FilledDirectory* directory) {
  const CopyTask& task = directory->task;
  const Preserve preserve = options_.preserve;
  const uint32_t mode = made.attr.mode | (task.info.attr.mode & WithheldBits(preserve) & ~umask_);
  const uint32_t meanwhile = (preserve.mode || preserve.owner ? made.attr.mode : mode) | 0700;
  if (!preserve.mode && mode != meanwhile) directory->final_mode = mode;
  if (meanwhile == made.attr.mode) return Status::Ok();
  const Status status = SetMode(to_, task.destination, meanwhile);
  return IsRefusal(status) ? Status::Ok() : status;  // some file systems have no modes
}

Status Copier::FinishDirectory(const FilledDirectory& directory) {
  const CopyTask& task = directory.task;
  CAIRN_RETURN_IF_ERROR(
      PreserveMetadata(from_, task.source, task.info.attr, to_, task.destination, options_.preserve));
  return directory.final_mode ? SetMode(to_, task.destination, *directory.final_mode) : Status::Ok();
}

Status Copier::CopyFile(const CopyTask& task) {
  const FileCopier::Turn turn(files_, task);
  if (stopped()) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const CopyOutcome outcome, files_.Copy(task, nullptr));
  if (outcome == CopyOutcome::kSkipped || outcome == CopyOutcome::kAlreadyEqual) {
    progress_.ExpectLess(1, task.info.attr.size);
  } else {
    progress_.AddFile();
  }
  Record(task, outcome);
  return Status::Ok();
}

Result<CopyOutcome> Copier::CopyLeaf(const CopyTask& task) {
  return CopiesContent(options_, task.info) ? files_.Copy(task, nullptr) : CopySpecial(task);
}

Result<CopyOutcome> Copier::CopySpecial(const CopyTask& task) {
  CAIRN_ASSIGN_OR_RETURN(const Destination destination, ExamineDestination(options_, from_, to_, task));
  if (destination.action == Destination::kSkip) return CopyOutcome::kSkipped;
  const client::Attributes& attr = task.info.attr;
  const auto make = [&](const std::string& path) -> Status {
    if (attr.type == FileType::kSymlink) {
      CAIRN_ASSIGN_OR_RETURN(const std::string target, from_.ReadLink(task.source));
      CAIRN_RETURN_IF_ERROR(to_.MakeSymlink(path, target));
    } else {
      const uint32_t mode = options_.preserve.mode ? 0600 : attr.mode;
      CAIRN_RETURN_IF_ERROR(to_.MakeNode(path, attr.type, mode, attr.rdev));
    }
    return PreserveMetadata(from_, task.source, attr, to_, path, options_.preserve);
  };
  CAIRN_RETURN_IF_ERROR(MakeName(task.destination, destination.action, make));
  return CopyOutcome::kUnverifiable;
}

Result<CopyOutcome> Copier::CopyHardLink(const CopyTask& task) {
  std::string target;
  {
    MutexLock lock(mu_);
    const auto found = link_targets_.find({task.info.device, task.info.attr.inode});
    if (found != link_targets_.end()) target = found->second;
  }
  if (target.empty()) return CopyLeaf(task);                      // no earlier name was copied
  if (CopiesContent(options_, task.info) && !options_.dry_run) {  // it may have been written through a link
    CAIRN_ASSIGN_OR_RETURN(target, FollowLinks(to_, target));
  }
  const auto present = to_.Stat(task.destination, false);
  const auto linked = to_.Stat(target, false);
  if (present.code() != StatusCode::kNotFound) CAIRN_RETURN_IF_ERROR(present.status());
  if (!options_.dry_run) CAIRN_RETURN_IF_ERROR(linked.status());
  if (present.ok() && linked.ok() && SameFile(*present, *linked)) return CopyOutcome::kSkipped;
  CAIRN_ASSIGN_OR_RETURN(const Destination destination, ExamineDestination(options_, from_, to_, task));
  // As in cp(1), -u does not keep a further name from being linked.
  if (destination.action == Destination::kSkip && options_.no_clobber) return CopyOutcome::kSkipped;
  const Status made = MakeName(task.destination, destination.action, [&](const std::string& path) { return to_.MakeLink(target, path); });
  if (made.code() == StatusCode::kCrossDevice) {
    reporter_.WarnUnlinked(to_, task.destination, target);
    return CopyLeaf(task);
  }
  CAIRN_RETURN_IF_ERROR(made);
  return CopyOutcome::kUnverifiable;
}

// What has the name keeps it until its successor exists.
Status Copier::MakeName(const std::string& path, Destination::Action action,
                        const std::function<Status(const std::string&)>& make) {
  if (options_.dry_run) return CheckCreatable(to_, path);
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  return action == Destination::kCreate ? make(path) : ReplaceName(to_, path, make);
}

void Copier::Record(const CopyTask& task, const Result<CopyOutcome>& outcome) {
  if (!outcome.ok()) return reporter_.Report(outcome.status(), from_, to_);
  if (*outcome == CopyOutcome::kSkipped || *outcome == CopyOutcome::kAlreadyEqual) {
    ++skipped_;
  } else {
    Announce(task);
  }
  if (*outcome != CopyOutcome::kSkipped) copied_any_ = true;
  MutexLock lock(mu_);
  if (*outcome == CopyOutcome::kCopied || *outcome == CopyOutcome::kAlreadyEqual) {
    copied_.push_back({task.source, task.destination});
  } else if (options_.verify) {
    passed_over_.push_back({task.source, task.destination});
  }
  // What -n left alone has nothing of the source, so no further name may lead there.
  const bool foreign = *outcome == CopyOutcome::kSkipped && options_.no_clobber;
  if (options_.preserve.links && task.info.attr.nlink > 1 && !foreign)
    link_targets_.try_emplace({task.info.device, task.info.attr.inode}, task.destination);
}

void Copier::Announce(const CopyTask& task) {
  if (options_.verbose || options_.dry_run)
    reporter_.List(from_.Name(task.source), to_.Name(task.destination));
}

}  // namespace cairn::cli
