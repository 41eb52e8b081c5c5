// Removes what the sources do not have, and what killed copies have left. The sources are asked again for
// each name, and nothing is deleted after an error.
//
// Thread-safety: Add from any thread, then Run once.
#pragma once

#include "cli/rsync/entry_updater.h"

namespace cairn::cli {

class TreePruner {
 public:
  TreePruner(RsyncRun& run, EntryUpdater& entries) : run_(run), entries_(entries) {}

  void Add(const RsyncItem& directory);
  // `device`: of the destination's top, for -x.
  void Run(TreeWalk& walk, uint64_t device);

 private:
  // Counts the entries that a directory still has.
  using Left = std::shared_ptr<std::atomic<int64_t>>;

  Status CheckSourcesUnchanged(const RsyncItem& directory) const;
  bool Protects(const std::string& path, const Info& present) const;
  bool Crosses(const RsyncItem& directory, const Info& present) const;
  Status Prune(TreeWalk::Directory& walked, const RsyncItem& directory, const Info& earlier);
  Status PruneEntry(TreeWalk::Directory& walked, const RsyncItem& directory, const std::string& name,
                    const Info& present);
  void Delete(TreeWalk::Directory& walked, const RsyncItem& item, const Info& present, const Left& of_parent);
  // `then` learns whether nothing had to stay.
  Status Empty(TreeWalk::Directory& walked, const RsyncItem& directory, const Info& present,
               std::function<Status(bool)> then);

  RsyncRun& run_;
  EntryUpdater& entries_;
  uint64_t device_ = 0;
  std::atomic<uint64_t> deletes_{0};
  Mutex mu_;
  std::vector<RsyncItem> directories_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::cli
