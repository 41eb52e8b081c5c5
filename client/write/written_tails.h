// The last, incomplete page of what this client wrote a moment ago. The kernel keeps the whole pages of a file that a program wrote, but
// not the one in which it ends: a program that reads its own files again (a compiler's results, a repository that was just cloned) asks
// for that one, and would wait for the master and a chunkserver.
//
//   Put    the end of a chunk, by whoever writes it; it has no stamp yet, and only he knows for how long it is so
//   Seal   from now on it is what any carrier would answer for that stamp: equal stamps mean equal bytes
//
// So nothing here has to follow leases: a reader asks for the stamp that he is to see, and whatever was written since has another one.
// The least recently used leave beyond the bound. Thread-safety: all methods may be called from any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <span>
#include <string>

#include "common/ids.h"
#include "common/lru.h"

namespace cairn::client {

class WrittenTails {
 public:
  static constexpr uint64_t kPageBytes = 4096;

  explicit WrittenTails(size_t limit_bytes) : limit_bytes_(limit_bytes) {}

  // `bytes`: what the chunk has from `offset` on, less than a page.
  void Put(ChunkId chunk, uint64_t offset, std::span<const std::byte> bytes);
  void Seal(ChunkId chunk, Stamp stamp);
  void Erase(ChunkId chunk);
  // Fills `out` with the bytes from `offset` on, zeros behind the end of the chunk. `stamp` zero: as they were put. False: not here.
  bool Read(ChunkId chunk, Stamp stamp, uint64_t offset, std::span<std::byte> out);

  size_t bytes() const;

 private:
  struct Entry {
    Stamp stamp;
    uint64_t offset = 0;
    std::string bytes;
  };

  void EraseLocked(ChunkId chunk);

  const size_t limit_bytes_;  // constant after construction

  mutable std::mutex mu_;
  // Guarded by mu_:
  Lru<ChunkId, Entry> entries_;
  size_t bytes_ = 0;
};

}  // namespace cairn::client
