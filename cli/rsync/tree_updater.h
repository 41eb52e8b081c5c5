// Makes one tree equal to others, as rsync -aHAX does.
//
//   1. Directories are compared and filled side by side. Each gets its metadata after all that is below it.
//   2. Those with something to delete are listed again (tree_pruner.h).
//   3. With --remove-source-files, the sources go (source_remover.h). Earlier, step 2 would miss them.
//
// Thread-safety: Run once, from one thread.
#pragma once

#include "cli/rsync/tree_pruner.h"

namespace cairn::cli {

class TreeUpdater {
 public:
  explicit TreeUpdater(RsyncRun& run) : run_(run) {}

  void Run(RsyncItem top);

 private:
  // Whether step 2 has something to do in a directory.
  using Prunes = std::shared_ptr<std::atomic<bool>>;

  Status VisitDirectory(TreeWalk::Directory& walked, RsyncItem& directory);
  Result<bool> MayEnter(const RsyncItem& directory);
  Status EnterDirectory(RsyncItem& directory);
  void Fill(TreeWalk::Directory& walked, const RsyncItem& directory, const Prunes& prunes);
  // `unknown`: the listing of the destination did not tell whether it is present.
  void Add(TreeWalk::Directory& walked, RsyncItem item, bool unknown, const Prunes& prunes);

  RsyncRun& run_;
  SourceRemover remover_{run_};
  EntryUpdater entries_{run_, remover_};
  TreePruner pruner_{run_, entries_};
  bool top_is_copied_ = false;  // set before other threads run
  Mutex mu_;
  std::set<FileKey> copies_ CAIRN_GUARDED_BY(mu_);  // the uppermost ones
};

}  // namespace cairn::cli
