// Recreates a file or tree within one cluster as `cp -a` would, but shares chunks instead of copying them.
//
// Unlike Copier it stops at the first error, since a clone is whole or absent, and remembers only hard links
// whose other names are to come.
//
// Thread-safety: Run once, from one thread.
#pragma once

#include <map>
#include <string>

#include "cli/copy/destination.h"
#include "cli/copy/progress.h"
#include "cli/copy/tree_walk.h"
#include "common/mutex.h"

namespace cairn::cli {

class TreeCloner {
 public:
  // Neither path ends with a slash.
  TreeCloner(Tree& tree, ClusterPath source, std::string destination, Progress& progress);

  // After an error, a part of the destination may exist.
  Status Run();

 private:
  struct Linked {
    std::string first_clone;
    uint32_t names_left = 0;
  };

  Status Add(TreeWalk::Directory& parent, const CopyTask& task);
  Status Fill(TreeWalk::Directory& directory, const CopyTask& task);
  Status MakeLeaf(const CopyTask& task) const;
  Status FinishLeaf(const CopyTask& task) const;
  Status ShareChunks(const CopyTask& task) const;
  Status CopyMetadata(const CopyTask& task) const;
  void Fail(const Status& status);
  Status Outcome();

  Tree& tree_;
  const ClusterPath source_;
  const std::string destination_;
  Progress& progress_;
  // These two belong to the thread of Run.
  InodeId top_;  // the destination, if it is a directory
  std::map<InodeId, Linked> linked_;
  Mutex mu_;
  Status failure_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::cli
