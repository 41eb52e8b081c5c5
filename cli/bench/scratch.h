// The flat directory in which `cairn bench` works.
//
// Thread-safety: one thread.
#pragma once

#include <string>
#include <utility>

#include "cli/files/location.h"

namespace cairn::cli {

class Scratch {
 public:
  // Also removes the directories that killed runs left in `where`.
  static Result<Scratch> Make(const ClusterPath& where);

  Status Remove() const;
  InodeId inode() const { return inode_; }
  bool skips_trash() const { return skips_trash_; }

 private:
  Scratch(ClusterPath where, InodeId parent, std::string name)
      : where_(std::move(where)), parent_(parent), name_(std::move(name)) {}

  Status RemoveAbandoned() const;

  ClusterPath where_;
  InodeId parent_;
  std::string name_;
  InodeId inode_;
  bool skips_trash_ = false;
};

}  // namespace cairn::cli
