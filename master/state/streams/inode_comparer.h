// Compares single inodes between two states of a volume. It remembers directories, so use one per page.
//
// Thread-safety: as the reader, which must not change meanwhile.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "master/state/snapshots/snapshot_reader.h"
#include "master/state/streams/wanted_tree.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::master {

class InodeComparer {
 public:
  // The request's cursor is not used.
  InodeComparer(const MetaReader& live, uint64_t volume, const proto::ChangesRequest& request);

  // Everything but the cursor; nullopt if the inode is the same in both states.
  std::optional<proto::InodeChange> Compare(InodeId inode);
  // Those after `after` that Compare may list although no history has them; unordered, and complete up to the
  // `limit` lowest.
  std::vector<InodeId> AlteredAfter(InodeId after, size_t limit) const;
  // About how many records were read so far.
  size_t reads() const { return reads_; }

 private:
  using ByteRanges = std::vector<std::pair<uint64_t, uint64_t>>;  // begin, end
  struct Side {
    const uint64_t snapshot;
    const SnapshotReader reader;
    std::map<InodeId, proto::InodeRecord> directories;
  };
  struct Version {
    bool exists() const { return record.nlink() > 0; }

    proto::InodeRecord record;
    NameSet names;
    XattrMap xattrs;
  };

  Version Read(const Side& side, InodeId inode);
  const proto::InodeRecord& DirectoryIn(Side& side, InodeId directory);
  void CompareContent(InodeId inode, const Version& before, const Version& after, proto::InodeChange* change);
  void AddDifferingSlots(InodeId inode, uint64_t chunk_bytes, proto::InodeChange* change);
  void AddAlteredRanges(InodeId inode, uint64_t chunk_bytes, proto::InodeChange* change);
  void AddNamesAndXattrs(const Version& version, proto::InodeImage* image);
  void AddPaths(const Version& before, const Version& after, proto::InodeChange* change);
  std::string PathIn(Side& side, const NameSet::value_type& name);

  const MetaReader& live_;
  const uint64_t volume_;
  const InodeId root_;
  const bool paths_;
  const bool with_altered_;
  std::map<InodeId, ByteRanges> resend_;
  Side from_, to_;
  std::vector<uint64_t> between_;  // SnapshotsInSpan
  size_t reads_ = 0;
};

}  // namespace cairn::master
