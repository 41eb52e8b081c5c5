// Keeps what `rsync --backup` replaces or deletes, beside it or below --backup-dir. A replaced name is never
// missing in between, because its backup is a hard link, or else a copy.
//
// Thread-safety: any thread.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "cli/copy/reporter.h"
#include "common/mutex.h"

namespace cairn::cli {

struct BackupOptions {
  std::string directory;  // empty: beside each file. A relative one starts at the top of the destination
  std::string suffix;
};

class Backups {
 public:
  // `top`: the directory of the destination, with a final slash.
  Backups(Tree& tree, CopyReporter& reporter, BackupOptions options, std::string top);

  // These three take the path of an entry below `top` that is no directory.
  // Before another file gets its name.
  Status Link(const std::string& path);
  // Before it is written to.
  Status Copy(const std::string& path);
  // Instead of removing it.
  Status Move(const std::string& path);

  // Whether --delete must leave this entry alone: it is a backup, or leads to the directory of backups.
  bool Protects(const std::string& path, const Info& present) CAIRN_EXCLUDES(mu_);
  // Fails for the directory of backups: a copy onto it would replace or delete them.
  Status CheckNotTaken(const std::string& path, const std::optional<Info>& present) CAIRN_EXCLUDES(mu_);

 private:
  // The name of its backup, whose directories it makes.
  Result<std::string> Prepare(const std::string& path) CAIRN_EXCLUDES(mu_);
  Status MakeDirectoryLike(const std::string& original, const std::string& made) CAIRN_REQUIRES(mu_);
  void NoteOwnDirectories() CAIRN_REQUIRES(mu_);
  Status CopyTo(const std::string& path, const std::string& backup);

  Tree& tree_;
  CopyReporter& reporter_;
  const BackupOptions options_;
  const std::string top_;
  const std::string directory_;  // of the backups, as a whole path
  Mutex mu_;
  bool made_ CAIRN_GUARDED_BY(mu_) = false;
  std::string prepared_ CAIRN_GUARDED_BY(mu_);  // the last directory that got one, from the top
  std::set<FileKey> own_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::cli
