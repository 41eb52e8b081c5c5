// Walks sources in one Tree and recreates them in another, as cp(1) does.
//
// The walking thread makes directories, symbolic links and special files, and queues regular files for
// workers (FileCopier). Hard links follow when the workers are done. The metadata of directories comes last,
// because filling them changes their times.
//
// Thread-safety: Run from one thread.
#pragma once

#include <atomic>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cli/copy/file_copier.h"
#include "cli/copy/tree_walk.h"
#include "cli/copy/verify.h"
#include "common/mutex.h"

namespace cairn::cli {

class Copier {
 public:
  // `throttle` may be null.
  Copier(Context& context, CopyOptions options, Tree& from, Tree& to, Progress& progress,
         Throttle* throttle = nullptr);

  // Copies one source to exactly `destination`, and reports errors as they happen. Hard links are preserved
  // across calls. Returns whether anything was copied.
  bool Run(const std::string& source, const std::string& destination);
  // The same for what `reader` gives.
  bool RunStream(Reader& reader, const std::string& destination);
  // The files since the last call.
  std::vector<CopiedFile> TakeCopied();
  // Likewise, with `verify`: what was skipped, and links and special files.
  std::vector<CopiedFile> TakePassedOver();
  bool stopped() const { return reporter_.stopped(); }
  uint64_t skipped() const { return skipped_; }

 private:
  struct FilledDirectory {
    CopyTask task;
    std::optional<uint32_t> final_mode = {};  // without -p, if it was made writable for the copy
  };
  // Of the directory that an entry was found in.
  struct Devices {
    uint64_t source = 0, destination = 0;
  };

  // `path` is what --exclude sees.
  void Visit(TreeWalk::Directory& parent, const CopyTask& task, const std::string& path, std::optional<Devices> above);
  Status EnterDirectory(TreeWalk::Directory& directory, const CopyTask& task, const std::string& path, std::optional<Devices> above);
  Status MakeFillable(const Info& made, FilledDirectory* directory);
  Status FinishDirectory(const FilledDirectory& directory);

  Status CopyFile(const CopyTask& task);
  Result<CopyOutcome> CopyLeaf(const CopyTask& task);
  Result<CopyOutcome> CopySpecial(const CopyTask& task);
  Result<CopyOutcome> CopyHardLink(const CopyTask& task);
  Status MakeName(const std::string& path, Destination::Action action,
                  const std::function<Status(const std::string&)>& make);
  void Record(const CopyTask& task, const Result<CopyOutcome>& outcome);
  void Announce(const CopyTask& task);

  const CopyOptions options_;
  Tree& from_;
  Tree& to_;
  Progress& progress_;
  const uint32_t umask_;
  CopyReporter reporter_;
  FileCopier files_;
  std::atomic<uint64_t> skipped_{0};
  std::atomic<bool> copied_any_{false};

  Mutex mu_;
  std::vector<CopiedFile> copied_ CAIRN_GUARDED_BY(mu_);
  std::vector<CopiedFile> passed_over_ CAIRN_GUARDED_BY(mu_);
  std::map<FileKey, std::string> link_targets_
      CAIRN_GUARDED_BY(mu_);  // the copies of files with several names

  // Used by the walking thread only.
  std::vector<FilledDirectory> directories_;  // parents first
  std::set<FileKey> seen_linked_;
  std::vector<CopyTask> further_names_;
  std::set<FileKey> made_;  // destination directories: not copied into themselves
  TreeWalk walk_;
};

}  // namespace cairn::cli
