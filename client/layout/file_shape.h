// The size of a file with its buffered growth, its chunk size, and the truncation under way.
//
// Thread-safety: guarded by the file lock; the chunk size is constant.
#pragma once

#include <algorithm>
#include <cstdint>

#include "client/io/monitor.h"
#include "common/check.h"
#include "common/checksum.h"

namespace cairn::client {

// What an off_t can hold, and the master records.
inline constexpr uint64_t kMaxFileBytes = (uint64_t{1} << 63) - 1;

class FileShape {
 public:
  explicit FileShape(uint64_t chunk_bytes) : chunk_bytes_(chunk_bytes) {
    CAIRN_CHECK(chunk_bytes_ >= kBlockBytes && (chunk_bytes_ & (chunk_bytes_ - 1)) == 0,
                "chunks have a size that is a power of two");
  }

  uint64_t chunk_bytes() const { return chunk_bytes_; }
  void SetChunkBytes(uint64_t bytes) { chunk_bytes_ = FileShape(bytes).chunk_bytes_; }
  uint64_t size() const CAIRN_REQUIRES(FileRole::kLock) { return size_; }
  void set_size(uint64_t size) CAIRN_REQUIRES(FileRole::kLock) { size_ = size; }
  void GrowTo(uint64_t size) CAIRN_REQUIRES(FileRole::kLock) { size_ = std::max(size_, size); }

  // While the master logs a truncation, chunks from this index on are neither placed nor written: the client
  // would lose track of them.
  uint64_t shrinking_from() const CAIRN_REQUIRES(FileRole::kLock) { return shrinking_from_; }
  bool shrinking() const CAIRN_REQUIRES(FileRole::kLock) { return shrinking_from_ != kNoIndex; }
  void BeginShrink(uint64_t index) CAIRN_REQUIRES(FileRole::kLock) { shrinking_from_ = index; }
  void EndShrink() CAIRN_REQUIRES(FileRole::kLock) { shrinking_from_ = kNoIndex; }

  // Counts truncations. Places requested before one may be of chunks that it removed.
  uint64_t shrinks() const CAIRN_REQUIRES(FileRole::kLock) { return shrinks_; }
  void CountShrink() CAIRN_REQUIRES(FileRole::kLock) { ++shrinks_; }

 private:
  static constexpr uint64_t kNoIndex = UINT64_MAX;

  uint64_t chunk_bytes_;
  uint64_t size_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  uint64_t shrinking_from_ CAIRN_GUARDED_BY(FileRole::kLock) = kNoIndex;
  uint64_t shrinks_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
};

}  // namespace cairn::client
