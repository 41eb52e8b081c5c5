// Plain values of the replication protocol (docs/design/replication.md). The data plane, the control plane and the
// simulator carry these between the same pure cores; nothing here does I/O. Thread-safety: values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/ids.h"
#include "common/status.h"

namespace cairn::replication {

// Who carries a chunk under one epoch, and by which quorum. Recorded by the master; `base` is the stamp from
// which the members started that epoch.
struct Configuration {
  Epoch epoch;
  std::vector<ServerId> members;  // N of them, no duplicates
  uint32_t write_quorum = 0;      // W, 1 <= W <= N
  Stamp base;
  bool operator==(const Configuration&) const = default;
};

// On the wire and on disk: do not change the values.
enum class MutationKind : uint8_t {
  kWrite = 1,     // bytes at offset
  kTruncate = 2,  // chunk length becomes `offset`; a partial last block is zeroed beyond it. May also extend.
  kZero = 3,  // [offset, offset + length) reads as zeros afterwards (hole punching); never changes the length
};

// One numbered change of a chunk. `begin` present: open (epoch) on base first, then apply, in one step.
struct Mutation {
  ChunkId chunk;
  Epoch epoch;
  uint64_t seq = 0;  // the accepted seq after it was applied
  std::optional<Stamp> begin;
  MutationKind kind = MutationKind::kWrite;
  uint64_t offset = 0;  // bytes in the chunk
  uint64_t length = 0;  // bytes; 0 for kTruncate
};

// Where a chunk came from. Its replicas store this, so it outlives the master's metadata.
struct Lineage {
  ChunkId family;  // replicas of one family on one disk may share blocks; named after its first chunk
  InodeId inode;   // the file that it was forked for; none if it is no fork
  uint64_t index = 0;  // its number in that file
  uint64_t seq = 0;    // its mutation count at the fork

  bool operator==(const Lineage&) const = default;
};
// Bounds the work of finding out who else has a block. A further fork is copied, and begins a new family.
inline constexpr size_t kMaxFamilyChunks = 128;

// What a replica reports about itself. Travels in replies, reports and recovery.
struct ReplicaInfo {
  ChunkId chunk;
  Epoch promised;        // refuses anything below
  Stamp accepted;        // after the last applied begin or mutation
  Stamp durable;         // the newest accepted stamp known to be on disk
  uint64_t length = 0;   // bytes, belongs to `accepted`
  Epoch sealed;          // mutations of epochs <= sealed are refused; 0 = never sealed
  Epoch tombstone;       // prepare-delete was recorded in this epoch; 0 = none
  bool amnesic = false;  // its disk may have forgotten acknowledged mutations
  // With amnesic: all that it may have forgotten was accepted in epochs below this one, the last floor of its disk. Absent: unknown,
  // it may be anything (an older chunkserver, or a disk that waits for its floor). Not in frames of the data plane.
  std::optional<Epoch> floor;
  bool corrupt = false;  // holds at least one block that failed its checksum
  bool missed = false;   // with corrupt: records of it were lost, any block may be old. Not in frames of the data plane
  Lineage lineage = {};  // not in frames of the data plane
  bool read_only = false;  // its disk serves reads, but records nothing. Not in frames of the data plane
  bool operator==(const ReplicaInfo&) const = default;
};

}  // namespace cairn::replication
