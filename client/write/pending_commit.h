// What the master has to be told (proto InodeCommit without the lease fields).
//
// Thread-safety: plain values.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "client/layout/chunk_place.h"
#include "client/types.h"

namespace cairn::client {

// Attributes that were set locally under the write lease. Absent fields stay unchanged.
struct HeldAttributes {
  std::optional<TimeSpec> atime, mtime;
  TimeSpec ctime;
  uint32_t add_mode = 0;  // rights that were given

  // `newer` were set after these.
  void Merge(const HeldAttributes& newer) {
    if (newer.atime) atime = newer.atime;
    if (newer.mtime) mtime = newer.mtime;
    ctime = std::max(ctime, newer.ctime);
    add_mode |= newer.add_mode;
  }
  void ApplyTo(Attributes* attr) const {
    if (atime) attr->atime = *atime;
    if (mtime) attr->mtime = *mtime;
    attr->ctime = std::max(attr->ctime, ctime);
    attr->mode |= add_mode;
  }
};

struct PendingCommit {
  std::optional<uint64_t> size;
  std::optional<TimeSpec> mtime;       // of the last write; it comes after a time that was asked for
  std::optional<HeldAttributes> held;  // not of FileData
  std::vector<SealedChunk> seals;
  std::vector<DurableChunk> durable;
  // Not set by FileData. Alive while the mode in `held` is in flight to the master.
  std::shared_ptr<const void> rights_under_way;
  bool empty() const { return !size && !mtime && !held && seals.empty() && durable.empty(); }
  std::vector<uint32_t> writers = {};  // as in proto::InodeCommit
  uint64_t overwritten_begin = 0;      // likewise
  uint64_t overwritten_end = 0;
  std::optional<uint64_t> preallocated_bytes = 0;
  uint64_t rewritten_bytes = 0;
  std::vector<std::pair<ChunkId, uint64_t>> timed_chunks = {};
};
// What the seals of a commit add to the space that the master counts, in bytes.
inline int64_t AllocatedChange(const PendingCommit& commit) {
  int64_t change = 0;
  for (const SealedChunk& seal : commit.seals) change += seal.allocated_change;
  return change;
}

}  // namespace cairn::client
