// Compares single inodes between two states of a volume. It remembers directories, so use one per page.
//
// Thread-safety: as the reader, which must not change meanwhile.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "master/state/keys.h"
#include "master/state/snapshots/snapshot_reader.h"
#include "master/state/streams/wanted_tree.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::master {

// The place in a list of changed inodes: the last one that is done, and then perhaps a slot of the next
// number.
struct ComparisonCursor {
  explicit ComparisonCursor(std::string_view text)
      : after(text.empty() ? 0 : keys::NumberAt(text, 0)),
        slot(text.size() > 8 ? keys::NumberAt(text, 8) : 0) {}
  static std::string Text(InodeId compared, uint64_t next_slot) {
    return next_slot == 0 ? keys::Inode(compared) : keys::Key(compared.value() - 1, next_slot);
  }
  uint64_t FirstSlotOf(InodeId inode) const { return inode.value() == after.value() + 1 ? slot : 0; }

  InodeId after;
  uint64_t slot;
};

class InodeComparer {
 public:
  // The request's cursor is not used.
  InodeComparer(const MetaReader& live, uint64_t volume, const proto::ChangesRequest& request);

  struct Outcome {
    std::optional<proto::InodeChange>
        change;              // without its cursor; none if the inode is the same in both states
    uint64_t next_slot = 0;  // not zero: undecided, but the slots before this one are the same
  };
  Outcome Compare(InodeId inode, uint64_t first_slot = 0);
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
  // Both return Outcome::next_slot.
  uint64_t CompareContent(InodeId inode, uint64_t first_slot, const Version& before, const Version& after,
                          proto::InodeChange* change);
  uint64_t AddDifferingSlots(InodeId inode, uint64_t first_slot, uint64_t chunk_bytes,
                             proto::InodeChange* change);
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
