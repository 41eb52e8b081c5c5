// The state that a restore or a receive leads to: the base snapshot, overlaid with the staged images.
//
// Thread-safety: as the reader, which must outlive it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "master/state/streams/staging.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

using NameSet = std::set<std::pair<InodeId, std::string>>;  // directory and name
using XattrMap = std::map<std::string, std::string>;

// None for a volume's root.
NameSet StoredNames(const MetaReader& reader, InodeId inode, const proto::InodeRecord& record);
XattrMap StoredXattrs(const MetaReader& reader, InodeId inode, const proto::InodeRecord& record);

// Between inode records and images. Leaves out names, extended attributes and counts.
template <typename From>
void CopyAttributes(const From& from, proto::InodeRecord* to) {
  to->set_type(from.type());
  to->set_mode(from.mode());
  to->set_uid(from.uid());
  to->set_gid(from.gid());
  to->set_rdev(from.rdev());
  if (from.type() == proto::REGULAR) to->set_size(from.size());
  *to->mutable_atime() = from.atime();
  *to->mutable_mtime() = from.mtime();
  *to->mutable_ctime() = from.ctime();
  // Mounts take an inode with another birth time for another file, and fail its open descriptors.
  if (!to->has_btime()) *to->mutable_btime() = from.btime();
  to->set_symlink_target(from.symlink_target());
  to->set_access_acl(from.access_acl());
  to->set_default_acl(from.default_acl());
  if constexpr (requires { from.content_tag(); }) {
    to->set_content_tag(from.content_tag());
  } else {
    to->clear_content_tag();
  }
}

// The chunks of a file in some state. Without a reader there are none.
struct SlotSource {
  const MetaReader* reader = nullptr;
  InodeId inode;
};

struct WantedInode {
  // Its attributes, origin and chunk size.
  proto::InodeRecord record;
  // A directory that the stream names but lacks is InodeId().
  NameSet names;
  SlotSource content;
};

class WantedTree {
 public:
  WantedTree(const MetaReader& live, const proto::StagingRecord& staging);

  InodeId root() const { return root_; }
  // Null for a full stream.
  const MetaReader* base() const { return base_.get(); }
  std::optional<proto::InodeRecord> InBase(InodeId inode) const;
  bool IsStaged(InodeId inode) const;
  // None if neither the volume nor the staging knows the key.
  InodeId Resolve(std::string_view key) const;

  // Nullopt: it must not exist.
  std::optional<WantedInode> Find(InodeId inode) const;
  // Precondition: Find finds it.
  XattrMap Xattrs(InodeId inode) const;
  // For a new file in that directory.
  uint64_t ChunkBytesIn(InodeId directory) const;

 private:
  const MetaReader& live_;
  const uint64_t volume_;
  const InodeId root_;
  std::unique_ptr<MetaReader> base_;
};

}  // namespace cairn::master
