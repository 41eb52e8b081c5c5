// Walks sources in one Tree and recreates them in another, as cp(1) does.
//
// The walking thread makes directories, symbolic links and special files, and queues regular files for
// workers (FileCopier). Hard links follow when the workers are done. The metadata of directories comes last,
// because filling them changes their times.
//
// Thread-safety: Run from one thread.
#pragma once

#include <atomic>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cli/copy/file_copier.h"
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
  using FileKey = std::pair<uint64_t, InodeId>;

  struct FilledDirectory {
    CopyTask task;
    std::optional<uint32_t> final_mode;
  };
  // A directory that the walk is in.
  struct Level {
    size_t source_bytes = 0, destination_bytes = 0;  // of the walk's paths, up to and with this directory
    Info info;
    uint64_t destination_device = 0;
    std::optional<uint32_t> final_mode = {};  // without -p, if it was made writable for the copy
    std::vector<std::pair<std::string, Info>> entries = {};
    size_t next = 0;  // in entries
  };

  void Walk(CopyTask task);
  void Visit(const CopyTask& task, std::vector<Level>* levels);
  Status EnterDirectory(const CopyTask& task, std::vector<Level>* levels);
  Status MakeFillable(const CopyTask& task, const Info& made, Level* level);
  Status FinishDirectory(const FilledDirectory& directory);

  void Worker();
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
  CondVar work_, room_;
  std::deque<CopyTask> queue_ CAIRN_GUARDED_BY(mu_);  // bounded
  CondVar large_ended_;
  int large_copies_ CAIRN_GUARDED_BY(mu_) = 0;
  bool walked_ CAIRN_GUARDED_BY(mu_) = false;
  std::vector<CopiedFile> copied_ CAIRN_GUARDED_BY(mu_);
  std::vector<CopiedFile> passed_over_ CAIRN_GUARDED_BY(mu_);
  std::map<FileKey, std::string> link_targets_
      CAIRN_GUARDED_BY(mu_);  // the copies of files with several names

  // Used by the walking thread only.
  std::vector<FilledDirectory> directories_;  // children first
  std::set<FileKey> seen_linked_;
  std::vector<CopyTask> further_names_;
  std::set<FileKey> made_;  // destination directories: not copied into themselves
};

}  // namespace cairn::cli
