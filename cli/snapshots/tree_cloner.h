// Recreates a file or tree within one cluster as `cp -a` would, but shares chunks instead of copying them.
//
// The walk makes directories and collects the other entries in batches, which threads clone side by side.
// Unlike Copier it stops at the first error, and remembers only hard links whose other names are to come.
//
// Thread-safety: Run once, from one thread.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cli/copy/progress.h"
#include "cli/copy/tree.h"
#include "cli/files/walk.h"

namespace cairn::cli {

class TreeCloner final : private TreeVisitor {
 public:
  // Neither path ends with a slash.
  TreeCloner(Tree& tree, ClusterPath source, std::string destination, Progress& progress);

  // After an error, a part of the destination may exist.
  Status Run();

 private:
  struct Item {
    std::string source, destination;
    client::Attributes attr;
  };
  struct Linked {
    std::string first_clone;
    uint32_t names_left = 0;
  };

  Result<bool> Enter(const Visited& at) override;
  Status Leave(const Visited& at, const Status& listed) override;
  Item ItemAt(const Visited& at) const;
  void AddLeaf(Item item);
  Status FinishFullBatch();
  Status FinishBatch();
  Status CloneLeaves() const;
  Status CloneLeaf(const Item& item) const;
  Status ShareChunks(const Item& item) const;
  Status CopyMetadata(const Item& item) const;

  Tree& tree_;
  const ClusterPath source_;
  const std::string destination_;
  Progress& progress_;
  InodeId top_;  // the destination, if it is a directory
  std::map<InodeId, Linked> linked_;

  // The batch, in the order in which it is done.
  std::vector<Item> leaves_;
  std::vector<Item> links_;        // `source` is the first clone
  std::vector<Item> directories_;  // children first
};

}  // namespace cairn::cli
