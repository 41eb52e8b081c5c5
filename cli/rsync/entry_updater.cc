#include "cli/rsync/entry_updater.h"

#include "cli/rsync/exact_metadata.h"

namespace cairn::cli {

EntryUpdater::Linked& EntryUpdater::LinksOf(const Info& source) {
  const MutexLock lock(mu_);
  return links_[KeyOf(source)];
}

bool EntryUpdater::Claim(const Info& present) {
  if (present.attr.nlink <= 1) return true;
  const MutexLock lock(mu_);
  return claimed_.insert(KeyOf(present)).second;
}

Result<EntryChange> EntryUpdater::Update(const CopyTask& task, const std::optional<Info>& present) {
  if (task.info.attr.nlink <= 1) return UpdateAlone(task, present);
  Linked& first = LinksOf(task.info);
  const MutexLock lock(first.mu);
  if (first.path.empty()) {
    CAIRN_ASSIGN_OR_RETURN(const EntryChange change, UpdateAlone(task, present));
    first.path = task.destination;
    if (present && (change == EntryChange::kNone || change == EntryChange::kAttributes))
      first.key = KeyOf(*present);
    return change;
  }
  if (present && KeyOf(*present) == first.key) return EntryChange::kNone;
  const auto link = [this, target = first.path](const std::string& path) {
    return to_.MakeLink(target, path);
  };
  if (!options_.dry_run)
    CAIRN_RETURN_IF_ERROR(present ? ReplaceName(to_, task.destination, link) : link(task.destination));
  return present ? EntryChange::kLink : EntryChange::kNew;
}

Result<EntryChange> EntryUpdater::UpdateAlone(const CopyTask& task, const std::optional<Info>& present) {
  CAIRN_ASSIGN_OR_RETURN(const EntryChange change,
                         present ? Compare(task, *present) : Result<EntryChange>(EntryChange::kNew));
  if (change == EntryChange::kNone || options_.dry_run) return change;
  if (change != EntryChange::kAttributes) CAIRN_RETURN_IF_ERROR(Replace(task));
  CAIRN_RETURN_IF_ERROR(EqualizeMetadata(from_, to_, task));
  return change;
}

Result<EntryChange> EntryUpdater::Compare(const CopyTask& task, const Info& present) {
  if (task.info.attr.type != present.attr.type) return EntryChange::kType;
  CAIRN_ASSIGN_OR_RETURN(const bool same, SameContent(task, present.attr));
  if (!same) return EntryChange::kContent;
  if (!Claim(present)) return EntryChange::kLink;
  CAIRN_ASSIGN_OR_RETURN(const bool differs, MetadataDiffers(from_, to_, task, present.attr));
  return differs ? EntryChange::kAttributes : EntryChange::kNone;
}

Result<bool> EntryUpdater::SameContent(const CopyTask& task, const client::Attributes& present) {
  const client::Attributes& wanted = task.info.attr;
  if (wanted.type == client::FileType::kSymlink) {
    CAIRN_ASSIGN_OR_RETURN(const std::string of_source, from_.ReadLink(task.source));
    CAIRN_ASSIGN_OR_RETURN(const std::string of_copy, to_.ReadLink(task.destination));
    return of_source == of_copy;
  }
  if (wanted.type != client::FileType::kRegular) return wanted.rdev == present.rdev;
  if (wanted.size != present.size) return false;
  // Some file systems and tools keep only whole seconds.
  // Whole seconds may come from a tool or a file system that keeps no more. Then only the content can tell.
  const bool rounded =
      wanted.mtime.seconds == present.mtime.seconds && wanted.mtime.nanos != 0 && present.mtime.nanos == 0;
  if (!checksum_ && !rounded) return wanted.mtime == present.mtime;
  bool identical = false;
  const auto compare = [&]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(const auto source, from_.Open(task.source));
    CAIRN_ASSIGN_OR_RETURN(const auto copy, to_.Open(task.destination));
    CAIRN_ASSIGN_OR_RETURN(const Comparison compared, CompareContent(*source, *copy, meters_));
    identical = compared.identical;
    return Status::Ok();
  };
  CAIRN_RETURN_IF_ERROR(InTurn(task, compare));
  return identical;
}

Status EntryUpdater::InTurn(const CopyTask& task, const std::function<Status()>& work) {
  if (task.info.attr.size <= 256 << 10) return work();
  {
    const MutexLock lock(mu_);
    while (large_ == options_.jobs) large_ended_.Wait(mu_);
    ++large_;
  }
  Status status = reporter_.stopped() ? Status(StatusCode::kInterrupted, "interrupted") : work();
  const MutexLock lock(mu_);
  --large_;
  large_ended_.NotifyOne();
  return status;
}

Status EntryUpdater::Replace(const CopyTask& task) {
  const client::Attributes& attr = task.info.attr;
  if (attr.type == client::FileType::kRegular) return InTurn(task, [&] { return files_.Replace(task); });
  return ReplaceName(to_, task.destination, [&](const std::string& path) -> Status {
    if (attr.type != client::FileType::kSymlink) return to_.MakeNode(path, attr.type, 0600, attr.rdev);
    CAIRN_ASSIGN_OR_RETURN(const std::string target, from_.ReadLink(task.source));
    return to_.MakeSymlink(path, target);
  });
}

}  // namespace cairn::cli
