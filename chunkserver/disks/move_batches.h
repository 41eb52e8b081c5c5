// Moves replicas off one disk in batches that share a data sync, which costs a small replica far more than
// its copy. A batch has one version of a family at most: the next can borrow from it only after its switch.
//
// Thread-safety: one thread at a time. Several may run side by side.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <span>
#include <vector>

#include "chunkserver/disks/replica_move.h"

namespace cairn::chunkserver {

class MoveBatches {
 public:
  MoveBatches(DiskSet* disks, std::span<const ChunkId> chunks, uint32_t from, const MoveOptions& options)
      : disks_(*disks), chunks_(chunks), from_(from), options_(options), results_(chunks.size()) {}

  // As DiskSet::Relocate.
  std::vector<Status> Run();

 private:
  // Copies some of the chunks at these places, and returns the other places.
  std::vector<size_t> CopyBatch(const std::vector<size_t>& waiting);
  void FinishBatch();
  ChunkId FamilyAt(size_t place) const;

  DiskSet& disks_;
  const std::span<const ChunkId> chunks_;
  const uint32_t from_;
  const MoveOptions& options_;
  std::vector<Status> results_;
  // Keyed by index, descending: the last move is handled first, because it may be blocking its writer.
  std::map<size_t, std::unique_ptr<ReplicaMove>, std::greater<>> batch_;
  std::set<ChunkId> begun_families_;
};

}  // namespace cairn::chunkserver
