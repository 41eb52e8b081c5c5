// A volume as it was at a snapshot, with real inode numbers. Inodes without a name and those of other volumes
// are absent, with all their keys. Families that have no history are read as they are now.
//
// It costs nothing to construct, and stays right while commands change the transaction below it.
//
// Thread-safety: one thread at a time. Iterators must not outlive it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "master/state/snapshots/history.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

class SnapshotReader final : public MetaReader {
 public:
  // Snapshot 0 is the live volume, with the same inodes left out.
  SnapshotReader(const MetaReader& live, uint64_t volume, uint64_t snapshot)
      : live_(live), volume_(volume), snapshot_(snapshot) {}
  SnapshotReader(const MetaReader& live, const proto::SnapshotRecord& snapshot)
      : SnapshotReader(live, snapshot.volume(), snapshot.id()) {}

  std::optional<std::string> Get(Family family, std::string_view key) const override;
  std::unique_ptr<MetaIterator> Scan(Family family, std::string_view lower,
                                     std::string_view upper) const override;
  Status status() const override { return live_.status(); }

 private:
  class Iterator;
  struct Owner {
    InodeId inode;
    bool shown = false;
    uint64_t last_entry = 0;
  };

  Owner ParseOwner(InodeId inode, const std::string& value) const;
  Owner OwnerOf(InodeId inode) const;
  bool Shows(Family family, std::string_view key, const std::string& value) const;

  const MetaReader& live_;
  const uint64_t volume_;
  const uint64_t snapshot_;
  mutable Owner last_owner_;
};

}  // namespace cairn::master
