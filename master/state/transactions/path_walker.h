// Resolves the paths of one transaction as path_resolution(7) describes, but only within one volume. Its
// errors say nothing about what other volumes contain.
//
// Thread-safety: as the reader.
#pragma once

#include <deque>
#include <string>
#include <string_view>

#include "common/ids.h"
#include "common/status.h"
#include "master/store/meta_store.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

// For all paths together, since the master answers nobody else meanwhile.
inline constexpr int kMaxWalkedNames = 16'384;

struct WalkedPath {
  InodeId parent;    // none if the path names no entry of the volume, as "/" or "/a/.."
  std::string name;  // in `parent`
  InodeId inode;     // none if the name is free
  proto::InodeRecord record;
};

class PathWalker {
 public:
  enum class Last : bool { kItself, kFollow };

  enum class Links : bool { kFollow, kNeverFollow };

  PathWalker(const MetaReader& meta, const proto::Credentials& caller, InodeId volume_root,
             Links links = Links::kFollow)
      : meta_(meta), caller_(caller), root_(volume_root), links_(links) {}

  // kNotFound only if a directory on the way is missing. kCrossDevice if the path leaves the volume.
  Result<WalkedPath> Walk(std::string_view path, Last last);
  // The directories below `boundary` must also let `other` search them.
  void SearchBelow(InodeId boundary, const proto::Credentials* other) {
    boundary_ = boundary;
    other_ = other;
  }
  bool passed_boundary() const { return passed_boundary_; }
  // The directory that the last walk searched last, and how many names it had passed before.
  InodeId last_directory() const { return last_directory_; }
  uint32_t last_directory_depth() const { return last_directory_depth_; }

 private:
  Result<WalkedPath> Unnamed(InodeId directory) const;
  Result<WalkedPath> Descend(const WalkedPath& from, const std::string& name) const;
  Status Prepend(std::string_view path, std::deque<std::string>* names);

  const MetaReader& meta_;
  const proto::Credentials& caller_;
  const InodeId root_;
  const Links links_;
  InodeId boundary_;
  const proto::Credentials* other_ = nullptr;
  bool passed_boundary_ = false;
  InodeId last_directory_;
  uint32_t last_directory_depth_ = 0;
  int names_left_ = kMaxWalkedNames;
};

}  // namespace cairn::master
