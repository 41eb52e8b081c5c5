// What a mount answers for an inode that the master has deleted while the kernel still holds it.
//
// The master keeps only regular files that are open. The kernel sends no request when it opens a FIFO or a
// device, for O_PATH, or for a working directory, so any inode that it has not forgotten may be in use.
//
// Thread-safety: a value.
#pragma once

#include <string>

#include "client/types.h"
#include "common/snapshot_inodes.h"

namespace cairn::fuse {

struct KeptInode {
  // A regular file that has a name changes without the kernel being told new attributes, and a stat(2) that
  // races with its replacement must not get an outdated size. The inodes of a snapshot end with it.
  static bool Wanted(const client::Attributes& attr) {
    return (attr.type != client::FileType::kRegular || attr.nlink == 0) && !IsSnapshotInode(attr.inode);
  }

  // The kernel has checked the caller's rights.
  void Apply(const client::SetAttributes& change, client::TimeSpec now) {
    attr.mode = change.mode.value_or(attr.mode);
    attr.uid = change.uid.value_or(attr.uid);
    attr.gid = change.gid.value_or(attr.gid);
    attr.atime = change.atime_now ? now : change.atime.value_or(attr.atime);
    attr.mtime = change.mtime_now ? now : change.mtime.value_or(attr.mtime);
    attr.ctime = now;
  }

  client::Attributes attr;  // the latest, with nlink 0
  std::string link_target;  // empty: not known
};

}  // namespace cairn::fuse
