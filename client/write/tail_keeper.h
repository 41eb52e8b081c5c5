// Keeps WrittenTails in step with the mutations of a file's chunks. Does nothing if `written` is null.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <span>

#include "client/io/monitor.h"
#include "client/write/chunk_state.h"
#include "client/write/written_tails.h"

namespace cairn::client {

class TailKeeper {
 public:
  explicit TailKeeper(WrittenTails* written) : written_(written) {}

  // Called with each mutation, before it counts.
  void Keep(ChunkState& chunk, replication::MutationKind kind, uint64_t offset, uint64_t length,
            std::span<const std::byte> data) CAIRN_REQUIRES(FileRole::kLock);
  void Forget(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  // The chunk is closed at `stamp`, and nothing was written to it since.
  void Seal(ChunkState& chunk, Stamp stamp) CAIRN_REQUIRES(FileRole::kLock);
  // False unless the tail holds the current bytes of the whole range.
  bool Read(const ChunkState& chunk, uint64_t in_chunk, std::span<std::byte> out) const
      CAIRN_REQUIRES(FileRole::kLock);

 private:
  WrittenTails* const written_;
};

}  // namespace cairn::client
