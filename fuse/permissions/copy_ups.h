// Keeps the set-id bits and capabilities of files that overlayfs copies up into this mount.
//
// Overlayfs sets a copy's owner last (ovl_set_attr), which clears nothing on a local file system. FUSE sends
// the same request as for chown(2), which must clear them (fuse_do_setattr). So a copy is recognized by its
// place: it was made with mode 0 as "#HEX" in a directory of mode 0, and is still there. Anybody can arrange
// that, so the file must also belong to the caller who gives it away.
//
// Thread-safety: any thread.
#pragma once

#include <string>
#include <string_view>

#include "client/types.h"
#include "common/lru.h"
#include "common/mutex.h"

namespace cairn::proto {
class KernelHandover;
}

namespace cairn::fuse {

class FileSystem;

class CopyUps {
 public:
  explicit CopyUps(FileSystem& fs) : fs_(fs) {}

  // Call after mknod, which is how overlayfs creates files.
  void NoteCreated(InodeId directory, std::string_view name, const client::Attributes& attr);
  // As CheckedClient::SetAttr, but restores what setting a copy's size and owner clears.
  Result<client::Entry> SetAttr(const client::Caller& caller, InodeId inode,
                                const client::SetAttributes& change);

  // For a restart of the mount.
  void Export(proto::KernelHandover* record);
  void Import(const proto::KernelHandover& record);

 private:
  struct Place {
    InodeId directory;
    std::string name;
  };
  static constexpr size_t kMaxCandidates = 4096;

  // Whether the inode is a copy in progress. Never true again after `last_step`.
  bool InProgress(const client::Caller& caller, InodeId inode, bool last_step);

  FileSystem& fs_;
  Mutex mu_;
  Lru<InodeId, Place> candidates_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::fuse
