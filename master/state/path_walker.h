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

  PathWalker(const MetaReader& meta, const proto::Credentials& caller, InodeId volume_root)
      : meta_(meta), caller_(caller), root_(volume_root) {}

  // kNotFound only if a directory on the way is missing. kCrossDevice if the path leaves the volume.
  Result<WalkedPath> Walk(std::string_view path, Last last);

 private:
  Result<WalkedPath> Unnamed(InodeId directory) const;
  Result<WalkedPath> Descend(const WalkedPath& from, const std::string& name) const;
  Status Prepend(std::string_view path, std::deque<std::string>* names);

  const MetaReader& meta_;
  const proto::Credentials& caller_;
  const InodeId root_;
  int names_left_ = kMaxWalkedNames;
};

}  // namespace cairn::master
