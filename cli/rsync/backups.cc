#include "cli/rsync/backups.h"

#include <filesystem>
#include <utility>

#include "cli/copy/content.h"
#include "cli/copy/metadata.h"
#include "cli/copy/staged_file.h"

namespace cairn::cli {

Backups::Backups(Tree& tree, CopyReporter& reporter, BackupOptions options, std::string top)
    : tree_(tree),
      reporter_(reporter),
      options_(std::move(options)),
      top_(std::move(top)),
      directory_(JoinPath(
          options_.directory.starts_with('/') ? options_.directory : top_ + options_.directory, "")) {
  const MutexLock lock(mu_);
  if (!options_.directory.empty()) NoteOwnDirectories();
}

void Backups::NoteOwnDirectories() {
  for (size_t end = directory_.find('/'); end != std::string::npos; end = directory_.find('/', end + 1)) {
    for (const bool follow : {false, true}) {
      // What cannot be examined now is noted when the first backup is made.
      const Result<Info> info = tree_.Stat(WithoutTrailingSlashes(directory_.substr(0, end + 1)), follow);
      if (info.ok()) own_.insert(KeyOf(*info));
    }
  }
}

bool Backups::Protects(const std::string& path, const Info& present) {
  if (options_.directory.empty()) return path.ends_with(options_.suffix);
  const MutexLock lock(mu_);
  return own_.contains(KeyOf(present));
}

Status Backups::CheckNotTaken(const std::string& path, const std::optional<Info>& present) {
  if (options_.directory.empty()) return Status::Ok();
  bool taken = std::filesystem::path(path + "/").lexically_normal() ==
               std::filesystem::path(directory_).lexically_normal();
  if (!taken && present && Protects(path, *present)) {
    const Result<Info> own = tree_.Stat(directory_, true);
    if (own.code() != StatusCode::kNotFound) CAIRN_RETURN_IF_ERROR(own.status());
    taken = own.ok() && SameFile(*own, *present);
  }
  if (!taken) return Status::Ok();
  return {StatusCode::kInvalidArgument,
          tree_.Name(path) + ": is the --backup-dir, and also in the source; exclude it, or choose another"};
}

Status Backups::MakeDirectoryLike(const std::string& original, const std::string& made) {
  const Result<Info> present = tree_.Stat(made, false);
  if (present.ok() && IsDirectoryInfo(*present)) return Status::Ok();
  if (present.code() != StatusCode::kNotFound)  // the backup of a file that had the name
    CAIRN_RETURN_IF_ERROR(present.ok() ? tree_.Remove(made) : present.status());
  CAIRN_ASSIGN_OR_RETURN(Info model, tree_.Stat(original, false));
  model.attr.mode |= 0700;
  CAIRN_RETURN_IF_ERROR(tree_.MakeDirectory(made, 0700));
  return PreserveMetadata(tree_, original, model.attr, tree_, made, {.mode = true, .owner = true});
}

Result<std::string> Backups::Prepare(const std::string& path) {
  if (options_.directory.empty()) return path + options_.suffix;
  const std::string below = path.starts_with(top_) ? path.substr(top_.size()) : BaseName(path);
  const std::string parent = below.substr(0, below.rfind('/') + 1);
  const MutexLock lock(mu_);
  if (!made_) {
    CAIRN_RETURN_IF_ERROR(MakePath(tree_, directory_));
    CAIRN_ASSIGN_OR_RETURN(const Info own, tree_.Stat(directory_, true));
    CAIRN_ASSIGN_OR_RETURN(const Info top, tree_.Stat(top_, true));
    if (options_.suffix.empty() && SameFile(own, top))
      return Status(StatusCode::kInvalidArgument,
                    "--backup-dir is the destination itself; choose another, or add a --suffix");
    NoteOwnDirectories();
    made_ = true;
  }
  for (size_t end = parent.find('/'); end != std::string::npos; end = parent.find('/', end + 1)) {
    if (prepared_.starts_with(parent.substr(0, end + 1))) continue;
    CAIRN_RETURN_IF_ERROR(
        MakeDirectoryLike(top_ + parent.substr(0, end), directory_ + parent.substr(0, end)));
  }
  prepared_ = parent;
  return directory_ + below + options_.suffix;
}

Status Backups::Link(const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(const std::string backup, Prepare(path));
  CAIRN_ASSIGN_OR_RETURN(const Info original, tree_.Stat(path, false));
  const Result<Info> earlier = tree_.Stat(backup, false);
  if (earlier.ok() && SameFile(*earlier, original)) return Status::Ok();
  Status status =
      ReplaceName(tree_, backup, [&](const std::string& name) { return tree_.MakeLink(path, name); });
  if (IsRefusal(status) || status.code() == StatusCode::kCrossDevice) status = CopyTo(path, backup);
  return status.WithContext("back up " + tree_.Name(path));
}

Status Backups::Copy(const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(const std::string backup, Prepare(path));
  return CopyTo(path, backup).WithContext("back up " + tree_.Name(path));
}

Status Backups::Move(const std::string& path) {
  CAIRN_RETURN_IF_ERROR(Link(path));
  return tree_.Remove(path);
}

Status Backups::CopyTo(const std::string& path, const std::string& backup) {
  CAIRN_ASSIGN_OR_RETURN(const Info original, tree_.Stat(path, false));
  const auto preserve = [&](const std::string& copy) {
    return PreserveMetadata(tree_, path, original.attr, tree_, copy, kPreserveAll);
  };
  if (original.attr.type != client::FileType::kRegular) {
    return ReplaceName(tree_, backup, [&](const std::string& name) {
      CAIRN_RETURN_IF_ERROR(MakeSpecialLike(tree_, {path, name, original}, tree_));
      return preserve(name);
    });
  }
  CAIRN_ASSIGN_OR_RETURN(const auto reader, tree_.Open(path));
  StagedFile staged(tree_, reporter_);
  CAIRN_RETURN_IF_ERROR(staged.Create(backup, 0600));
  if (!staged.writer().Clone(*reader).ok()) {
    CAIRN_RETURN_IF_ERROR(staged.Renew());
    CAIRN_RETURN_IF_ERROR(CopySparse(*reader, staged.writer(), 0, {}).status());
  }
  CAIRN_RETURN_IF_ERROR(staged.writer().Close());
  CAIRN_RETURN_IF_ERROR(tree_.SyncEntry(staged.path()));
  CAIRN_RETURN_IF_ERROR(preserve(staged.path()));
  return staged.Publish(backup, IfExists::kReplace);
}

}  // namespace cairn::cli
