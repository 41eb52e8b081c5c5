// Counts in slices what only a volume's snapshots hold. Chunks that may share blocks are left to the caller,
// because only chunkservers know how many. The volume may change between slices, which blurs the count.
//
// Thread-safety: as the reader.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "master/state/records.h"
#include "master/state/snapshots/history.h"

namespace cairn::master {

struct SnapshotSpace {
  uint64_t bytes = 0;                         // data in one replica, and metadata
  std::map<uint64_t, uint64_t> unique_bytes;  // by snapshot: the data that removing only it would free
};

class HistoryCount {
 public:
  HistoryCount(const MetaReader& reader, uint64_t volume);

  // False when it is complete.
  bool Step();

  SnapshotSpace& space() { return space_; }
  // The families of which snapshots keep a chunk. space() counts none of their chunks.
  std::set<uint64_t>& families() { return families_; }

  struct Holding {
    bool counts = false;   // snapshots of the volume have the chunk, and no live file has
    uint64_t only_by = 0;  // the snapshot that it would go with, if any
    KeptKey first;         // the reference that counts it
  };
  Holding HoldingOf(ChunkId chunk, const proto::ChunkRecord& record) const;

 private:
  void Count(const KeptKey& kept);

  const MetaReader& reader_;
  const uint64_t volume_;
  std::map<uint64_t, uint64_t> previous_;  // of each snapshot, as PreviousSnapshot
  uint64_t snapshot_ = 0;                  // where the count goes on
  std::string cursor_;
  SnapshotSpace space_;
  std::set<uint64_t> families_;
};

}  // namespace cairn::master
